const { Pool } = require("pg");
const { route } = require("../../server.cjs");

const db = new Pool({ connectionString: process.env.DATABASE_URL, max: Number(process.env.PG_POOL_MAX) });

route("GET", "/stock/:id", async ({ id }) => (await db.query("SELECT * FROM find_stock($1)", [id])).rows[0]);
