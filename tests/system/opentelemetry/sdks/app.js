// Sends 500 spans, 500 log records and a counter with the Node SDK, as the OTEL_* variables configure it.
const { diag, DiagConsoleLogger, DiagLogLevel, logs, metrics, trace } = require('@opentelemetry/api');
const { NodeSDK } = require('@opentelemetry/sdk-node');
const { randomBytes } = require('node:crypto');

diag.setLogger(new DiagConsoleLogger(), DiagLogLevel.WARN);
const sdk = new NodeSDK();
sdk.start();

const orders = metrics.getMeter('shop').createCounter('orders');
for (let number = 0; number < 500; number++) {
  // Random text keeps a compressed request large enough to arrive in several parts.
  const attributes = { padding: randomBytes(500).toString('hex') };

  trace.getTracer('shop').startSpan('order-span', { attributes }).end();
  logs.getLogger('shop').emit({ body: 'order-log', attributes });
  orders.add(1);
}

sdk.shutdown().catch(console.error);
