// Command bookings runs one service of a hotel booking site: "bookings api" or "bookings payments".
package main

import (
	"flag"
	"log"
	"net/http"
	"os"

	"github.com/prometheus/client_golang/prometheus/promhttp"
)

func main() {
	if len(os.Args) < 2 {
		log.Fatal("usage: bookings api|payments [flags]")
	}
	flags := flag.NewFlagSet(os.Args[1], flag.ExitOnError)
	listen := flags.String("listen", "127.0.0.1:8080", "address to listen on")
	check(flags.Parse(os.Args[2:]))

	startTracing()
	switch os.Args[1] {
	case "api":
		serveAPI()
	case "payments":
		servePayments()
	default:
		log.Fatalf("unknown service %q", os.Args[1])
	}
	http.Handle("/metrics", promhttp.Handler())
	http.HandleFunc("/healthz", func(http.ResponseWriter, *http.Request) {})
	log.Fatal(http.ListenAndServe(*listen, nil))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
