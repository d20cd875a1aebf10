CREATE TABLE customers AS SELECT id, 1 + id % 7 AS vehicles FROM generate_series(0, 999) id;
CREATE TABLE policies (id serial, customer int, premium float8);

CREATE FUNCTION find_customer(int) RETURNS SETOF customers LANGUAGE sql AS
    'SELECT storage_wait(22, 0.4); SELECT * FROM customers WHERE id = $1';
CREATE FUNCTION list_policies(int) RETURNS SETOF policies LANGUAGE sql AS
    'SELECT storage_wait(35, 0.5); SELECT * FROM policies WHERE customer = $1';
CREATE FUNCTION add_policy(int, float8) RETURNS int LANGUAGE sql AS
    'SELECT storage_wait(30, 0.4); INSERT INTO policies (customer, premium) VALUES ($1, $2) RETURNING id';
