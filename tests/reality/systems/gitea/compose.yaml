name: gitea
services:
  nginx:
    image: nginx:1.31
    restart: unless-stopped
    ports: ["80:80"]
    volumes: ["./nginx.conf:/etc/nginx/nginx.conf:ro"]
    depends_on: [gitea]
  gitea:
    image: gitea/gitea:1.25.5
    restart: unless-stopped
    expose: ["3000"]
    environment:
      GITEA__database__DB_TYPE: postgres
      GITEA__database__HOST: db:5432
      GITEA__database__NAME: gitea
      GITEA__database__USER: gitea
      GITEA__server__ROOT_URL: http://app.example/
      GITEA__server__DISABLE_SSH: "true"
      GITEA__server__OFFLINE_MODE: "true"
      GITEA__security__INSTALL_LOCK: "true"
      GITEA__metrics__ENABLED: "true"
      GITEA__cron_0X2E_update_checker__ENABLED: "false"
    depends_on: [db]
  db:
    image: postgres:18
    restart: unless-stopped
    expose: ["5432"]
    environment:
      POSTGRES_USER: gitea
      POSTGRES_DB: gitea
      POSTGRES_HOST_AUTH_METHOD: trust
