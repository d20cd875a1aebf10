package main

import (
	"context"
	"math"
	"math/rand"
	"net/http"
	"time"
)

// servePayments stands in for a card processor, which answers slowly and is sometimes unavailable.
func servePayments() {
	handle("/charges", func(context.Context, *http.Request) int {
		if rand.Float64() < 0.05 {
			time.Sleep(10 * time.Millisecond)
			return http.StatusServiceUnavailable
		}
		time.Sleep(time.Duration(float64(85*time.Millisecond) * math.Exp(0.55*rand.NormFloat64())))
		return http.StatusOK
	})
}
