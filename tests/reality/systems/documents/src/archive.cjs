// Serves the last two versions of a document.
const { Pool } = require("pg");
const { route } = require("../../server.cjs");

const db = new Pool({ connectionString: process.env.DATABASE_URL, max: Number(process.env.DATABASE_POOL_SIZE) });

route("GET", "/versions/:id", async ({ id }) => (await db.query("SELECT * FROM last_versions($1)", [id])).rows[0]);
