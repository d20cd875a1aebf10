package main

import (
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/jaeger"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	semconv "go.opentelemetry.io/otel/semconv/v1.7.0"
	"go.opentelemetry.io/otel/trace"
)

// Debian 12 does not package otelhttp, so this file creates its spans with the SDK's semantic convention helpers.
var (
	tracer     = otel.Tracer("bookings")
	propagator = propagation.TraceContext{}
	requests   = promauto.NewCounterVec(
		prometheus.CounterOpts{Name: "http_requests_total", Help: "Requests served."},
		[]string{"handler", "method", "code"},
	)
	client = http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 100}}
)

func startTracing() {
	exporter := must(jaeger.New(jaeger.WithCollectorEndpoint()))
	process := must(resource.New(context.Background(),
		resource.WithFromEnv(), resource.WithHost(), resource.WithTelemetrySDK()))
	otel.SetTracerProvider(sdk.NewTracerProvider(sdk.WithBatcher(exporter), sdk.WithResource(process)))
}

// handle registers a traced handler, which returns its status code. A route may end in "{id}".
func handle(route string, handler func(context.Context, *http.Request) int) {
	http.HandleFunc(strings.TrimSuffix(route, "{id}"), func(w http.ResponseWriter, r *http.Request) {
		ctx := propagator.Extract(r.Context(), propagation.HeaderCarrier(r.Header))
		ctx, span := tracer.Start(ctx, route, trace.WithSpanKind(trace.SpanKindServer),
			trace.WithAttributes(semconv.NetAttributesFromHTTPRequest("tcp", r)...),
			trace.WithAttributes(semconv.HTTPServerAttributesFromHTTPRequest("", route, r)...))
		defer span.End()
		status := handler(ctx, r)
		w.WriteHeader(status)
		setStatus(span, status)
		requests.WithLabelValues(route, r.Method, strconv.Itoa(status)).Inc()
	})
}

// post makes one traced request and returns its status code.
func post(ctx context.Context, url string) (int, error) {
	ctx, span := tracer.Start(ctx, "HTTP POST", trace.WithSpanKind(trace.SpanKindClient))
	defer span.End()
	request := must(http.NewRequestWithContext(ctx, http.MethodPost, url, nil))
	span.SetAttributes(semconv.HTTPClientAttributesFromHTTPRequest(request)...)
	propagator.Inject(ctx, propagation.HeaderCarrier(request.Header))
	response, err := client.Do(request)
	if err != nil {
		return 0, setError(span, err)
	}
	defer response.Body.Close()
	setStatus(span, response.StatusCode)
	_, err = io.Copy(io.Discard, response.Body)
	return response.StatusCode, setError(span, err)
}

func setStatus(span trace.Span, status int) {
	span.SetAttributes(semconv.HTTPAttributesFromHTTPStatusCode(status)...)
	span.SetStatus(semconv.SpanStatusFromHTTPStatusCode(status))
}

func setError(span trace.Span, err error) error {
	if err != nil {
		span.RecordError(err)
		span.SetStatus(codes.Error, err.Error())
	}
	return err
}
