// The public API of a car insurer.
const { Pool } = require("pg");
const { route, getJson } = require("../../server.cjs");

const db = new Pool({ connectionString: process.env.DATABASE_URL, max: Number(process.env.DATABASE_POOL_SIZE) });

async function price(kind, id) {
  const { rows } = await db.query("SELECT * FROM find_customer($1)", [id]);
  return getJson(`${process.env.PRICING_URL}/${kind}?vehicles=${rows[0].vehicles}`);
}

route("GET", "/customers/:id/quote", ({ id }) => price("estimate", id));

route("GET", "/customers/:id/policies", async ({ id }) => {
  const { rows } = await db.query("SELECT * FROM list_policies($1)", [id]);
  return rows;
});

route("POST", "/customers/:id/policies", async ({ id }) => {
  const { premium } = await price("premium", id);
  const { rows } = await db.query("SELECT add_policy($1, $2) AS id", [id, premium]);
  return rows[0];
});
