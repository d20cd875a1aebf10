// Lists the documents of a folder, with one query for the folder and one for each document.
const { Pool } = require("pg");
const { route } = require("../../server.cjs");

const db = new Pool({ connectionString: process.env.DATABASE_URL, max: Number(process.env.DATABASE_POOL_SIZE) });

route("GET", "/folders/:id", async ({ id }) => {
  const titles = [];
  for (const document of (await db.query("SELECT list_folder($1) AS id", [id])).rows) {
    titles.push((await db.query("SELECT title($1)", [document.id])).rows[0].title);
  }
  return titles;
});
