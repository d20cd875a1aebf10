CREATE TABLE orders (id serial PRIMARY KEY, product int, state text);

CREATE FUNCTION add_order(int) RETURNS int LANGUAGE sql AS
    $$SELECT storage_wait(45, 0.35); INSERT INTO orders (product, state) VALUES ($1, 'new') RETURNING id$$;
CREATE FUNCTION order_state(int) RETURNS text LANGUAGE sql AS
    'SELECT storage_wait(30, 0.45); SELECT state FROM orders WHERE id = $1';
CREATE FUNCTION allocate_stock(int) RETURNS void LANGUAGE sql AS
    $$SELECT storage_wait(140, 0.5); UPDATE orders SET state = 'allocated' WHERE id = $1$$;
