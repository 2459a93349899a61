"""What changes a node: its disks, markers, flags and guests. Several commands share each module."""
