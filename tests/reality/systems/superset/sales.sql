CREATE TABLE sales AS
SELECT n AS id, DATE '2025-01-01' + n % 365 AS day, 'region ' || n % 12 AS region, n * 7919 % 200 AS product,
    n % 997 AS customer, (5 + n * 31 % 400)::float AS amount
FROM generate_series(1, 50000) AS n;
CREATE INDEX ON sales (customer);
ANALYZE sales;
