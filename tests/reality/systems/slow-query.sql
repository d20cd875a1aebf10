-- The tables are tiny, so queries call this to wait as long as they would for the disks of a large database.
-- The wait is log-normal, with this mean in milliseconds.
CREATE FUNCTION storage_wait(mean_ms float8, sigma float8) RETURNS void LANGUAGE sql AS
    'SELECT pg_sleep(mean_ms / 1000 * exp(random_normal(-sigma * sigma / 2, sigma)))';
