//! Buckets, objects and uploads as keys, and what each store must do with its chunks.
