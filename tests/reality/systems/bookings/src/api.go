package main

import (
	"context"
	"database/sql"
	"net/http"
	"net/url"
	"os"
	"path"
	"strconv"
	"time"

	_ "github.com/lib/pq"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	semconv "go.opentelemetry.io/otel/semconv/v1.7.0"
	"go.opentelemetry.io/otel/trace"
)

type api struct {
	db               *sql.DB
	dbURL            *url.URL
	paymentsURL      string
	attempts         int
	timeout, backoff time.Duration
}

func serveAPI() {
	a := api{
		db:          must(sql.Open("postgres", os.Getenv("DATABASE_URL"))),
		dbURL:       must(url.Parse(os.Getenv("DATABASE_URL"))),
		paymentsURL: os.Getenv("PAYMENTS_URL"),
		attempts:    1 + must(strconv.Atoi(os.Getenv("PAYMENTS_RETRIES"))),
		timeout:     must(time.ParseDuration(os.Getenv("PAYMENTS_TIMEOUT"))),
		backoff:     must(time.ParseDuration(os.Getenv("PAYMENTS_RETRY_DELAY"))),
	}
	connections := must(strconv.Atoi(os.Getenv("DB_MAX_OPEN_CONNS")))
	a.db.SetMaxOpenConns(connections)
	a.db.SetMaxIdleConns(connections)
	prometheus.MustRegister(collectors.NewDBStatsCollector(a.db, "bookings"))
	handle("/hotels/{id}", a.availability)
	handle("/bookings", a.book)
}

func (a api) availability(ctx context.Context, r *http.Request) int {
	if a.query(ctx, "SELECT free_rooms($1)", path.Base(r.URL.Path)) != nil {
		return http.StatusInternalServerError
	}
	return http.StatusOK
}

func (a api) book(ctx context.Context, r *http.Request) int {
	hotel := r.URL.Query().Get("hotel")
	if a.query(ctx, "SELECT hold_room($1)", hotel) != nil {
		return http.StatusInternalServerError
	}
	if !a.charge(ctx) {
		return http.StatusBadGateway
	}
	if a.query(ctx, "SELECT confirm_room($1)", hotel) != nil {
		return http.StatusInternalServerError
	}
	return http.StatusCreated
}

func (a api) charge(ctx context.Context) bool {
	for attempt := 0; attempt < a.attempts && ctx.Err() == nil; attempt++ {
		if attempt > 0 {
			time.Sleep(a.backoff)
		}
		limited, cancel := context.WithTimeout(ctx, a.timeout)
		status, err := post(limited, a.paymentsURL+"/charges")
		cancel()
		if err == nil && status == http.StatusOK {
			return true
		}
	}
	return false
}

func (a api) query(ctx context.Context, statement, hotel string) error {
	ctx, span := tracer.Start(ctx, "SELECT", trace.WithSpanKind(trace.SpanKindClient), trace.WithAttributes(
		semconv.DBSystemPostgreSQL,
		semconv.DBNameKey.String(path.Base(a.dbURL.Path)),
		semconv.DBStatementKey.String(statement),
		semconv.NetPeerNameKey.String(a.dbURL.Hostname()),
		semconv.NetPeerPortKey.Int(must(strconv.Atoi(a.dbURL.Port()))),
	))
	defer span.End()
	var result int
	return setError(span, a.db.QueryRowContext(ctx, statement, hotel).Scan(&result))
}
