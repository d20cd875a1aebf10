CREATE TABLE stock AS SELECT id, id % 40 AS units, 999 - id AS accessory FROM generate_series(0, 999) id;

CREATE FUNCTION find_stock(int) RETURNS SETOF stock LANGUAGE sql AS
    'SELECT storage_wait(90, 0.5); SELECT * FROM stock WHERE id = $1';
