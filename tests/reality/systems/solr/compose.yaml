name: solr
services:
  nginx:
    image: nginx:1.31
    restart: unless-stopped
    ports: ["80:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    depends_on: [solr]
  solr:
    image: solr:9.10.1
    restart: unless-stopped
    expose: ["8983"]
    deploy:
      replicas: 2
    environment:
      ZK_HOST: zookeeper:2181
      SOLR_HEAP: 1g
      SOLR_OPTS: -XX:TieredStopAtLevel=1  # on one core, the optimising compiler is busy for many minutes
      SOLR_MODULES: opentelemetry
      OTEL_SERVICE_NAME: solr
      OTEL_EXPORTER_OTLP_PROTOCOL: http/protobuf
      OTEL_EXPORTER_OTLP_ENDPOINT: http://collector.example:4318
    depends_on: [zookeeper]
  zookeeper:
    image: zookeeper:3.9
    restart: unless-stopped
    expose: ["2181"]
    environment:
      ZOO_ADMINSERVER_ENABLED: "false"
