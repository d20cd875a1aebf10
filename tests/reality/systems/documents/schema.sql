CREATE TABLE documents AS
    SELECT id, old, replace(old, 'a', 'z') AS new
    FROM generate_series(0, 999) id,
        LATERAL (SELECT string_agg(md5(id || ' ' || n), '') AS old FROM generate_series(1, 19 + id % 5) n) body;

CREATE FUNCTION last_versions(int) RETURNS SETOF documents LANGUAGE sql AS
    'SELECT storage_wait(40, 0.4); SELECT * FROM documents WHERE id = $1';
CREATE FUNCTION list_folder(int) RETURNS SETOF int LANGUAGE sql AS
    'SELECT storage_wait(20, 0.4); SELECT id FROM documents ORDER BY id LIMIT 1 + $1 % 4';
CREATE FUNCTION title(int) RETURNS text LANGUAGE sql AS
    'SELECT storage_wait(12, 0.3); SELECT left(new, 20) FROM documents WHERE id = $1';
