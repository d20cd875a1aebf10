services:
  web:
    image: example/web
    ports: ["80:80"]
    restart: <<always|"no">>
    <<|stop_grace_period: 40s>>
    <<|stop_signal: SIGQUIT>>
    <<|cpu_shares: 256>>
    <<|ulimits: { nofile: 256 }>>
    <<|sysctls: [net.core.somaxconn=16]>>
    <<|labels: [traefik.http.middlewares.retry.retry.attempts=3]>>
    command: bundle exec puma
    environment:
      REDIS_URL: redis://cache
      WEB_CONCURRENCY: <<2|3>>
      RAILS_MAX_THREADS: <<5|8>>
      <<|RACK_TIMEOUT_SERVICE_TIMEOUT: 15>>
    depends_on:
      cache:
        condition: <<service_started|service_healthy>>
    deploy:
      replicas: <<2|3>>
      <<|update_config: { parallelism: 2, order: start-first }>>
      resources:
        limits:
          cpus: "<<0.5|1.5>>"
          <<|memory: 300M>>
        <<|reservations: { cpus: "0.25" }>>
  cache:
    image: redis:8
    command: redis-server --maxmemory <<100mb|1mb>>
    healthcheck: { test: [CMD, redis-cli, ping] }
