// Makes the decisions of `Threshold(step: Pods(200), cooldown_in: "5min")`.
if first { state.out = -1e9; state.change = -1e9; }
let wish = replicas;
if cpu > 0.7 {
    if now - state.out >= 60 { wish += 200; }
} else if cpu < 0.35 && now - state.change >= 300 {
    wish -= 200;
}
wish = clamp(wish, min, max);
if wish > replicas { state.out = now; }
if wish != replicas { state.change = now; }
wish
