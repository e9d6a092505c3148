//! Has no code. Its manifest enables the features that the whole workspace needs from shared dependencies, so
//! that the tests of one package and the demo reuse the workspace's build. `cargo hakari generate` updates
//! it.
