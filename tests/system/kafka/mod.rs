//! Delivery through real Kafka brokers.

mod kafka_delivery;
