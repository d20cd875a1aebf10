-- Edits scenarios in Neovim as a user would. editors.rs runs it.
local TIMEOUT_MS = 60000

local function expect(condition, context)
  assert(condition, vim.inspect(context))
end

local function write(text)
  vim.api.nvim_buf_set_lines(0, 0, -1, false, vim.split(text, "\n"))
end

local function text()
  return table.concat(vim.api.nvim_buf_get_lines(0, 0, -1, false), "\n")
end

local function open(file)
  vim.cmd("hide edit " .. file)
  expect(vim.wait(TIMEOUT_MS, function() return #vim.lsp.get_clients({ bufnr = 0 }) == 1 end), "no server")
end

-- Writes the text, and sends a request at the place of its `|`.
local function request(method, marked)
  local before = vim.split(marked:match("^(.-)|"), "\n")
  write((marked:gsub("|", "")))
  local line = before[#before]
  local position = { line = #before - 1, character = vim.str_utfindex(line, "utf-16") }
  local params = { textDocument = vim.lsp.util.make_text_document_params(0), position = position }
  return select(2, next(vim.lsp.buf_request_sync(0, "textDocument/" .. method, params, TIMEOUT_MS))).result
end

local function labels(marked)
  return vim.tbl_map(function(item) return item.label end, request("completion", marked))
end

local function diagnostic(part)
  local function find()
    return vim.iter(vim.diagnostic.get(0)):find(function(own) return own.message:find(part, 1, true) end)
  end
  expect(vim.wait(TIMEOUT_MS, function() return find() ~= nil end), { part, vim.diagnostic.get(0) })
  return find()
end

local function is_clean()
  expect(vim.wait(TIMEOUT_MS, function() return #vim.diagnostic.get(0) == 0 end), vim.diagnostic.get(0))
end

local base = [[
Scenario(
    name: "base", duration: "1min",
    services: { "café 🙂": (endpoints: { "get": [Work("5ms")] }) },
    workloads: { "users": (to: "café 🙂/get", rate: "5/s") },
)]]
vim.fn.writefile(vim.split(base, "\n"), "base.ron")
vim.fn.writefile({ 'Scenario(extends: "base.ron")' }, "top.ron")
open("top.ron")

-- A diagnostic after non-ASCII text underlines its token, and its fix resolves it.
local typo = 'Scenario(extends: "base.ron", services: { "café 🙂": (replica: 2) })'
write(typo)
local found = diagnostic("did you mean `replicas`")
expect(typo:sub(found.col + 1, found.end_col) == "replica", found)
vim.api.nvim_win_set_cursor(0, { 1, found.col })
vim.lsp.buf.code_action({ apply = true })
expect(vim.wait(TIMEOUT_MS, function() return text():find("replicas: 2") ~= nil end), text())
is_clean()
write('Scenario(extends: "base.ron", workloads: { "users": (to: "café 🙂/gett") })')
vim.api.nvim_win_set_cursor(0, { 1, diagnostic("did you mean `get`").col })
vim.lsp.buf.code_action({ apply = true })
expect(vim.wait(TIMEOUT_MS, function() return text():find('"café 🙂/get"') ~= nil end), text())

-- Completion works in a file that is half typed.
local start = 'Scenario(extends: "base.ron",\n'
for marked, label in pairs({
  ['services: { "🙂": (replicas: 2\n  work|'] = "workers",
  ['services: { "a": (balancer: |'] = "LeastConnections",
  ['services: { "a": (autoscaler: Hpa(min: 1, |'] = "max",
  ['services: { "a": (endpoints: { "b": [Work(|'] = "LogNormal",
  ['services: { "a": (endpoints: { "b": [Work(LogNormal(|'] = "p99",
  ['services: { "a": (endpoints: { "b": [Call(|'] = "policies",
  ['services: { "a": (endpoints: { "b": [Call(to: "ca|'] = "café 🙂/get",
  ['defaults: (pod: (|'] = "cpu",
  ['experiments: { "x": (faults: [(what: |'] = "LoseZone",
  ['experiments: { "x": (expect: [(slo: "|")])})'] = "users",
  ['|'] = "environments",
}) do
  expect(vim.tbl_contains(labels(start .. marked), label), { marked, labels(start .. marked) })
end
expect(not vim.tbl_contains(labels(start .. "|"), "extends"), "a field is offered twice")
expect(#labels(start .. "// a comment |") == 0, "completion in a comment")

local hover = request("hover", start .. 'services: { "🙂": (wor|kers: ')
expect(hover.contents.value:find("default `4`", 1, true), hover)

local target = request("definition", start .. 'workloads: { "more": (to: "café 🙂/g|et"')
vim.lsp.util.show_document(target, "utf-16", { focus = true })
expect(vim.fn.expand("%:t") == "base.ron" and vim.fn.expand("<cword>") == "get", target)

-- An unsaved error in the base shows in the file that extends it.
open("top.ron")
write('Scenario(extends:"base.ron" ,seed:2) // Why.')
is_clean()
vim.lsp.buf.format({ timeout_ms = TIMEOUT_MS })
expect(text() == 'Scenario(extends: "base.ron", seed: 2) // Why.', text())
open("base.ron")
write((base:gsub('"5/s"', '"5"')))
open("top.ron")
diagnostic("base.ron:4")

print("all steps passed")
