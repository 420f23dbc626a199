//! The generated files: each is what the code gives today.

mod digests;
mod pages;
mod patterns;
