// Prices a policy by simulating many years of claims.
const { route } = require("../../server.cjs");

function premium(vehicles, years) {
  let losses = 0;
  for (let year = 0; year < years; year++) {
    for (let risk = 0; risk < vehicles + 4; risk++) {
      const claim = -400 * Math.log(1 - Math.random());
      losses += Math.max(0, Math.min(claim, 5000) - 250);
    }
  }
  return { premium: (1.2 * losses) / years };
}

route("GET", "/estimate", ({ vehicles }) => premium(Number(vehicles), 46000));
route("GET", "/premium", ({ vehicles }) => premium(Number(vehicles), 66000));
