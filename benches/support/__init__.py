"""The code that the Python benchmarks share. It needs Linux, and only the standard library."""
