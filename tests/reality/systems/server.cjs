// The Express set-up that the Node.js services share: JSON routes, Prometheus metrics and error handling.
const express = require("express");
const prometheus = require("prom-client");

prometheus.collectDefaultMetrics();
const durations = new prometheus.Histogram({
  name: "http_request_duration_seconds",
  help: "Time to serve a request.",
  labelNames: ["method", "route", "status_code"],
});

const app = express();
app.get("/metrics", async (_, response) => response.type("text").send(await prometheus.register.metrics()));
app.listen(Number(process.env.PORT), process.env.HOST ?? "127.0.0.1");

/** Serves a route with the JSON that `handler` returns, or with status 500 if it throws. */
exports.route = (method, route, handler) =>
  app[method.toLowerCase()](route, async (request, response) => {
    const stop = durations.startTimer({ method, route });
    try {
      response.json(await handler({ ...request.query, ...request.params }));
    } catch (error) {
      console.error(error.message);
      response.sendStatus(500);
    }
    stop({ status_code: response.statusCode });
  });

exports.getJson = async (url) => {
  const response = await fetch(url);
  if (!response.ok) throw new Error(`${url} returned ${response.status}`);
  return response.json();
};
