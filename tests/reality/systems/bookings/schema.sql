CREATE TABLE rooms AS SELECT hotel, 20 AS free FROM generate_series(0, 999) hotel;
CREATE TABLE bookings (id serial, hotel int, state text);

CREATE FUNCTION free_rooms(int) RETURNS int LANGUAGE sql AS
    'SELECT storage_wait(105, 0.45); SELECT free FROM rooms WHERE hotel = $1';
CREATE FUNCTION hold_room(int) RETURNS int LANGUAGE sql AS
    $$SELECT storage_wait(115, 0.35); INSERT INTO bookings (hotel, state) VALUES ($1, 'held') RETURNING id$$;
CREATE FUNCTION confirm_room(int) RETURNS int LANGUAGE sql AS
    $$SELECT storage_wait(40, 0.3); INSERT INTO bookings (hotel, state) VALUES ($1, 'paid') RETURNING id$$;
