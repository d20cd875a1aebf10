name: catalogue

x-node: &node
  image: example/catalogue:4.1.0
  expose: ["3000"]
  env_file: node.env

services:
  lb:
    image: haproxy:2.6
    ports: ["80:80"]
    volumes: ["./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro"]
  web:
    <<: *node
    command: node -r @opentelemetry/auto-instrumentations-node/register web.cjs
    deploy:
      replicas: 2
    environment:
      OTEL_SERVICE_NAME: web
      REDIS_URL: redis://cache:6379
      STOCK_URL: http://stock:3000
      REVIEWS_URL: http://reviews:3000
  stock:
    <<: *node
    command: node -r @opentelemetry/auto-instrumentations-node/register stock.cjs
    environment:
      OTEL_SERVICE_NAME: stock
      DATABASE_URL: postgres://app@db:5432/postgres
      PG_POOL_MAX: "3"
  reviews:
    <<: *node
    command: node -r @opentelemetry/auto-instrumentations-node/register reviews.cjs
    environment:
      OTEL_SERVICE_NAME: reviews
  cache:
    image: redis:8
    expose: ["6379"]
  db:
    image: postgres:18
    expose: ["5432"]
    environment:
      POSTGRES_USER: app
      POSTGRES_HOST_AUTH_METHOD: trust
