# Runs the checks of a release and fresh seeds of the simulator, each night and for each tag. Then it publishes what a tag has built.
# The programs, the package and the image are built and tested natively on x86-64 and on arm64.
# This workflow has not run yet. Only actionlint has checked it.
name: Release

on:
  schedule:
    - cron: "17 2 * * *"
  push:
    tags: ["[0-9]+.[0-9]+.[0-9]+"]
  workflow_dispatch:

permissions:
  contents: read

jobs:
  programs:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    container: swift:6.3-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: scripts/install-packages.sh make python3 curl procps
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Check that the packages of `raftd new` depend on this release
        if: github.ref_type == 'tag'
        run: grep "let requirement = .*\"$GITHUB_REF_NAME\"" Sources/RaftDaemon/Templates/PackageTemplate.swift
      - run: Tests/EndToEnd/run -k static && make deb
      - name: Collect the programs and the package
        run: |
          mkdir assets
          cp .build/raftd_*.deb assets
          tar --create --gzip --file "assets/raftd-linux-$(uname -m).tar.gz" LICENSE-APACHE LICENSE-MIT NOTICE \
            --directory .build/deb/usr/bin raftd raftctl
      - uses: actions/upload-artifact@v4
        with: { name: "assets-programs-${{ runner.arch }}", path: assets }

  # The end-to-end and system tests. They need Debian's packages, and mount disks, create namespaces and boot systemd.
  release-check:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 360
    container:
      image: swift:6.3-bookworm
      options: --init --privileged --volume /dev:/dev
    steps:
      # check-upgrade.py needs the tags.
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          fetch-depth: 0
      - run: scripts/install-packages.sh make python3 python3-venv curl procps
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install micromamba, which gets Kubernetes and other tools
        uses: mamba-org/setup-micromamba@v3
        with: { micromamba-version: 2.9.0-0, init-shell: none }
      - run: make release-check
      - if: failure()
        uses: actions/upload-artifact@v4
        with: { name: "end-to-end-logs-${{ runner.arch }}", path: .build/end-to-end, include-hidden-files: true }

  # The first seed comes from the clock. A seed replays only on its commit, so the artifact has that in its name.
  seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    container: swift:6.3-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: scripts/install-packages.sh make python3 curl procps
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: make sim SEEDS=500 2>&1 | tee seeds.log
        shell: bash # sets pipefail
        timeout-minutes: 200
      - name: 10,000 short seeds
        if: ${{ !cancelled() }}
        run: |
          first=$(date +%s%3N)
          .build-prove/release/raft-check simulate --short --keep-going --seeds "$first..$((first + 9999))" 2>&1 | tee -a seeds.log
        shell: bash
        timeout-minutes: 100
      - name: Keep the failing seeds, with the commands that replay them
        if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: failing-seeds-${{ github.sha }}
          path: seeds.log

  # The commands of the guide "Containers", with a real container engine.
  containers:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 120
    env:
      COMPOSE_FILE: packaging/compose/compose.yaml
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: docker build --file packaging/Dockerfile --tag raftd .
      - name: Start the Compose file
        run: |
          docker compose up --build --wait
          docker compose exec -T raft-1 raftctl put colour red
          docker compose exec -T raft-2 raftctl get colour | grep -F red
          docker compose down --volumes
      - name: Start a kind cluster with a host for each of five pods
        run: |
          kind create cluster --wait 5m --config - <<YAML
          kind: Cluster
          apiVersion: kind.x-k8s.io/v1alpha4
          nodes: [{ role: control-plane }, { role: worker }, { role: worker }, { role: worker }, { role: worker }, { role: worker }]
          YAML
          image=$(grep -m 1 -o 'registry.example/raftd:.*' packaging/kubernetes/raft.yaml)
          docker tag raftd "$image"
          kind load docker-image "$image"
          kubectl apply --filename https://github.com/cert-manager/cert-manager/releases/download/v1.18.2/cert-manager.yaml
          kubectl wait deployment --all --namespace cert-manager --for condition=available --timeout 5m
      - name: Form and scale the StatefulSet
        run: |
          kubectl create namespace demo
          kubectl config set-context --current --namespace demo
          # cert-manager's webhook accepts requests a little after it is available.
          timeout 2m bash -c 'until kubectl apply --filename packaging/kubernetes/certificates.yaml; do sleep 5; done'
          kubectl apply --filename packaging/kubernetes/raft.yaml
          kubectl wait pod/raft-1 --for create --timeout 1m
          kubectl wait pod/raft-1 --for jsonpath='{.status.phase}'=Running --timeout 5m
          kubectl exec raft-1 -- raftctl bootstrap --timeout 2m
          kubectl exec raft-1 -- raftctl put colour red
          kubectl scale statefulset/raft --replicas 5
          kubectl rollout status statefulset/raft --timeout 10m
          kubectl exec raft-5 -- raftctl get colour | grep -F red
      - if: failure()
        run: kubectl logs --selector app.kubernetes.io/name=raft --prefix --tail 100
      - run: docker save raftd | gzip >"raftd-image-$(uname -m).tar.gz"
      - uses: actions/upload-artifact@v4
        with: { name: "assets-image-${{ runner.arch }}", path: raftd-image-*.tar.gz }

  publish:
    if: github.ref_type == 'tag'
    needs: [programs, release-check, containers]
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with: { pattern: assets-*, merge-multiple: true, path: assets }
      - name: Attach the programs, the packages and the images to the tag
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          (cd assets && sha256sum -- * >../SHA256SUMS)
          awk -v version="$GITHUB_REF_NAME" '/^## / { keep = $2 == version; next } keep' CHANGELOG.md >notes.md
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file notes.md assets/* SHA256SUMS
