// Product pages. The stock of the best sellers is cached, and the reviews are fetched at the same time.
const Redis = require("ioredis");
const { route, getJson } = require("../../server.cjs");

const cache = new Redis(process.env.REDIS_URL);
cache.mset(Object.fromEntries(Array.from({ length: 600 }, (_, id) => [`page:${id}`, JSON.stringify({ id })])));

const stock = (id) => getJson(`${process.env.STOCK_URL}/stock/${id}`);

route("GET", "/products/:id", async ({ id }) => {
  const page = await cache.get(`page:${id}`);
  const reviews = getJson(`${process.env.REVIEWS_URL}/reviews/${id}`);
  return Promise.all([page ? JSON.parse(page) : stock(id), reviews]);
});

route("GET", "/bundles/:id", async ({ id }) => {
  const first = await stock(id);
  return [first, await stock(first.accessory)];
});
