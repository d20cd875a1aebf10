# The sample shop on a single host, behind nginx (see nginx.conf in this folder).
services:
  edge:
    image: nginx:1.29
    ports: ["80:80"]
  shop:
    image: example.com/shop:1.4
    restart: always
    environment:
      STOCK_URL: http://stock:8080
    deploy:
      replicas: 2
      resources:
        limits: { cpus: "0.5", memory: 256M }
    depends_on:
      stock: { condition: service_healthy }
  stock:
    image: example.com/stock:2.0
    restart: always
    environment:
      DATABASE_URL: postgres://stock@stock-db/stock
    healthcheck:
      test: [CMD, wget, -q, "http://localhost:8080/ready"]
      interval: 5s
    depends_on: [stock-db]
  stock-db:
    image: postgres:17
    restart: always
  load-test:
    image: example.com/load-test:1
    profiles: [test]
