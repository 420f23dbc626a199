//! The generated files: each is what the code gives today.

mod digests;
mod patterns;
