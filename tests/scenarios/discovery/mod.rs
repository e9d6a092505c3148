//! The discovery of targets.

mod kubernetes_examples;
