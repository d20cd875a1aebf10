// Stands in for a hosted review service.
const { setTimeout: sleep } = require("node:timers/promises");
const { route } = require("../../server.cjs");

route("GET", "/reviews/:id", async ({ id }) => {
  await sleep(30 - 25 * Math.log(1 - Math.random()));
  return { id, stars: 1 + (id % 5) };
});
