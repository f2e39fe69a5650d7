/// A directory on a disk that replays recorded calls, of which a crash has lost or torn some.
struct CrashedDisk {
    /// The effect of a crash on a call that no sync covers.
    enum Fate: Hashable, Sendable {
        case kept
        case lost
        /// Only this many bytes, from its start, were written.
        case cutTo(Int)
        /// All bytes but the first ones were written.
        case missing(first: Int)
        /// The file grew, and holds zeros instead of the bytes.
        case zeroed
    }

    /// The number of each file, by path. The numbers are our own: the system reuses those of removed files.
    private var names: [String: Int] = [:]
    private var directories: Set<String> = []
    private var files: [Int: [UInt8]] = [:]
    /// The number of each file, by its inode at the present place in the recording.
    private var numbers: [UInt64: Int] = [:]
    private var nextNumber = 0

    /// - Parameter inodes: the inode of each file in the image, by path.
    init(_ image: DirectoryImage, inodes: [String: UInt64]) {
        directories = Set(image.directories)
        for (path, bytes) in image.files {
            files[nextNumber] = bytes
            names[path] = nextNumber
            if let inode = inodes[path] { numbers[inode] = nextNumber }
            nextNumber += 1
        }
    }

    /// The files that have a path. A directory whose name is lost takes its content with it.
    var image: DirectoryImage {
        func isReachable(_ path: String) -> Bool {
            guard let slash = path.utf8.lastIndex(of: UInt8(ascii: "/")) else { return true }
            let parent = String(path[..<slash])
            return directories.contains(parent) && isReachable(parent)
        }
        return DirectoryImage(
            directories: directories.filter(isReachable),
            files: names.filter { isReachable($0.key) }.compactMapValues { files[$0] })
    }

    /// The inode of each file, by path.
    var inodes: [String: UInt64] {
        var found: [Int: UInt64] = [:]
        for (inode, number) in numbers { found[number] = inode }
        return names.compactMapValues { found[$0] }
    }

    mutating func replay(_ call: FileCall, _ fate: Fate) {
        switch call.kind {
        case .create:
            // The file exists even when this name is lost: it may have others.
            files[nextNumber] = []
            numbers[call.file] = nextNumber
            if fate == .kept { names[call.path] = nextNumber }
            nextNumber += 1
        case .write(let offset, let bytes, _): write(bytes, at: offset, to: call.file, fate)
        case .resize(let size):
            guard fate == .kept, let number = numbers[call.file] else { return }
            resize(number, to: size)
        case .rename(let other) where fate == .kept: rename(call.path, to: other)
        case .remove where fate == .kept:
            names[call.path] = nil
            directories.remove(call.path)
        case .makeDirectory where fate == .kept: directories.insert(call.path)
        case .link(let other) where fate == .kept: names[other] = names[call.path]
        default: break
        }
    }

    private mutating func rename(_ path: String, to other: String) {
        if let number = names.removeValue(forKey: path) {
            names[other] = number
        } else if directories.remove(path) != nil {
            directories.insert(other)
            for (name, number) in names where name.hasPrefix(path + "/") {
                names[name] = nil
                names[other + name.dropFirst(path.count)] = number
            }
            for name in directories where name.hasPrefix(path + "/") {
                directories.remove(name)
                directories.insert(other + name.dropFirst(path.count))
            }
        }
    }

    private mutating func write(_ bytes: [UInt8], at offset: Int, to file: UInt64, _ fate: Fate) {
        guard let number = numbers[file] else { return }
        let part: Range<Int>
        switch fate {
        case .kept: part = 0..<bytes.count
        case .lost: return
        case .cutTo(let count): part = 0..<min(count, bytes.count)
        case .missing(let first): part = min(first, bytes.count)..<bytes.count
        case .zeroed: part = 0..<0
        }
        let end = offset + (fate == .zeroed ? bytes.count : part.upperBound)
        if end > files[number]?.count ?? 0 { resize(number, to: end) }
        // The file is removed from the dictionary and put back, so that a write does not copy it.
        guard var content = files.removeValue(forKey: number) else { return }
        content.withUnsafeMutableBytes { target in
            bytes.withUnsafeBytes { source in
                UnsafeMutableRawBufferPointer(rebasing: target[(offset + part.lowerBound)..<(offset + part.upperBound)])
                    .copyMemory(from: UnsafeRawBufferPointer(rebasing: source[part]))
            }
        }
        files[number] = content
    }

    private mutating func resize(_ number: Int, to size: Int) {
        guard var content = files.removeValue(forKey: number) else { return }
        if size < content.count {
            content.removeLast(content.count - size)
        } else {
            content.append(contentsOf: [UInt8](repeating: 0, count: size - content.count))
        }
        files[number] = content
    }
}
