// Sends 500 spans, 500 log records and a counter with the Go SDK, as the OTEL_* variables configure it.
package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/exporters/otlp/otlplog/otlploggrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlplog/otlploghttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetricgrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlpmetric/otlpmetrichttp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	logapi "go.opentelemetry.io/otel/log"
	"go.opentelemetry.io/otel/sdk/log"
	"go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/trace"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func exporters(ctx context.Context) (trace.SpanExporter, log.Exporter, metric.Exporter) {
	if os.Getenv("OTEL_EXPORTER_OTLP_PROTOCOL") == "grpc" {
		return must(otlptracegrpc.New(ctx)), must(otlploggrpc.New(ctx)), must(otlpmetricgrpc.New(ctx))
	}
	return must(otlptracehttp.New(ctx)), must(otlploghttp.New(ctx)), must(otlpmetrichttp.New(ctx))
}

func main() {
	ctx := context.Background()
	spanExporter, logExporter, metricExporter := exporters(ctx)
	traces := trace.NewTracerProvider(trace.WithBatcher(spanExporter))
	logs := log.NewLoggerProvider(log.WithProcessor(log.NewBatchProcessor(logExporter)))
	metrics := metric.NewMeterProvider(metric.WithReader(metric.NewPeriodicReader(metricExporter)))

	orders := must(metrics.Meter("shop").Int64Counter("orders"))
	for range 500 {
		// Random text keeps a compressed request large enough to arrive in several parts.
		random := make([]byte, 500)
		must(rand.Read(random))
		padding := attribute.String("padding", hex.EncodeToString(random))

		_, span := traces.Tracer("shop").Start(ctx, "order-span")
		span.SetAttributes(padding)
		span.End()

		var record logapi.Record
		record.SetBody(attribute.StringValue("order-log"))
		record.AddAttributes(padding)
		logs.Logger("shop").Emit(ctx, record)

		orders.Add(ctx, 1)
	}

	fmt.Fprintln(os.Stderr, traces.Shutdown(ctx), logs.Shutdown(ctx), metrics.Shutdown(ctx))
}
