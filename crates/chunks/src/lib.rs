//! The chunks of files on one disk.
