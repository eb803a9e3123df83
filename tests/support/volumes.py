"""Takes and restores snapshots of a node's data directory."""

import shutil


def snapshot(node, to):
    """Copies a node's directory at one instant, like a volume snapshot. The node may be running."""
    node.pause()
    try:
        shutil.copytree(node.data_dir, to, ignore=shutil.ignore_patterns("*.reserved", "damaged-*"))
    finally:
        node.resume()
    return to


def revert(node, to):
    node.wipe()
    shutil.copytree(to, node.data_dir)
