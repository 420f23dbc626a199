"""The same as `chroma run`, without the Python packages that only its client needs."""
import chromadb_rust_bindings

chromadb_rust_bindings.cli(["chroma", "run", "--host", "0.0.0.0", "--path", "data"])
