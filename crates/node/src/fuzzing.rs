//! Lets fuzz targets reach this crate's private decoders. Each function returns whether one of its
//! decoders accepted the input.
