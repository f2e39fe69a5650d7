# Functions that make a network of three hosts, and partitions in it.
#
# Each host is a network namespace with the address 10.0.0.1, 10.0.0.2 or 10.0.0.3. A bridge in a fourth namespace
# connects them, so that this host's network is not changed. Needs ip and nft.
#
#   build_network             makes the namespaces "$spaces-1", "$spaces-2", "$spaces-3" and "$spaces-switch"
#   remove_network            removes them
#   switch COMMAND...         runs a command beside the bridge, which has the address 10.0.0.9
#   drop FROM TO              drops all packets from one host to another
#   part ONE ANOTHER          drops them in both directions
#   heal                      drops no packets any more
#   isolate HOST, rejoin HOST

spaces=raft-test-$$

build_network() {
    local id
    ip netns add "$spaces-switch" && ip -n "$spaces-switch" link set lo up &&
        ip -n "$spaces-switch" link add bridge0 type bridge &&
        ip -n "$spaces-switch" addr add 10.0.0.9/24 dev bridge0 &&
        ip -n "$spaces-switch" link set bridge0 up || return 1
    for id in 1 2 3; do
        ip netns add "$spaces-$id" && ip -n "$spaces-$id" link set lo up &&
            ip -n "$spaces-switch" link add "port$id" type veth peer name eth0 netns "$spaces-$id" &&
            ip -n "$spaces-switch" link set "port$id" master bridge0 up &&
            ip -n "$spaces-$id" addr add "10.0.0.$id/24" dev eth0 && ip -n "$spaces-$id" link set eth0 up || return 1
    done
    switch nft -f - <<'NFT'
table bridge partition {
    set dropped { type ifname . ifname; }
    chain forward { type filter hook forward priority 0; policy accept; iifname . oifname @dropped counter drop; }
}
NFT
}
remove_network() { for space in 1 2 3 switch; do ip netns del "$spaces-$space" 2>/dev/null; done; }

switch() { ip netns exec "$spaces-switch" "$@"; }
drop() { switch nft add element bridge partition dropped "{ \"port$1\" . \"port$2\" }"; }
part() { drop "$1" "$2" && drop "$2" "$1"; }
heal() { switch nft flush set bridge partition dropped; }
isolate() { ip -n "$spaces-switch" link set "port$1" down; }
rejoin() { ip -n "$spaces-switch" link set "port$1" up; }
