//! Stores and reads files on the nodes of a cluster.
