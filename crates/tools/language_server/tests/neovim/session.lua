-- Edits a configuration with Neovim's own LSP client. The argument is the port of a server on loopback, or the
-- path of a collector binary.
local TIMEOUT_MS = 60000
local port = tonumber(arg[1])

vim.filetype.add({ extension = { alloy = "alloy" } })
vim.lsp.config("collector", {
  cmd = port and vim.lsp.rpc.connect("127.0.0.1", port) or { arg[1], "lsp" },
  filetypes = { "alloy" },
})
vim.lsp.enable("collector")

local function wait(what, condition)
  assert(vim.wait(TIMEOUT_MS, condition, 10), "timed out until " .. what)
end

local function line(number)
  return vim.api.nvim_buf_get_lines(0, number - 1, number, true)[1]
end

-- Moves the cursor to the last character of the first occurrence of `text` on a line.
local function move_to(number, text)
  local _, last = assert(line(number):find(text, 1, true))
  vim.api.nvim_win_set_cursor(0, { number, last - 1 })
end

local function write(name, text)
  local file = assert(io.open(name, "wb"))
  file:write(text)
  file:close()
end

-- The file has a byte order mark, CRLF, and characters whose lengths differ in UTF-8 and UTF-16.
write("writer.alloy", 'prometheus.remote_write "main" {\n\tendpoint { url = "http://mimir/api/v1/push" }\n}\n')
write("config.alloy", "\239\187\191" .. table.concat({
  'prometheus.scrape "app" {',
  "targets = []",
  "forward_to = []",
  "/* 😀é */ scrape_interval = 15s",
  "}",
  "",
}, "\r\n"))
vim.cmd.edit("config.alloy")

wait("the error is reported", function() return #vim.diagnostic.get(0) == 1 end)
local client = vim.lsp.get_clients({ bufnr = 0 })[1]
local diagnostic = vim.diagnostic.get(0)[1]
assert(line(diagnostic.lnum + 1):sub(diagnostic.col + 1, diagnostic.end_col) == "15s", vim.inspect(diagnostic))

local function request(method)
  local params = vim.lsp.util.make_position_params(0, client.offset_encoding)
  return assert(client:request_sync("textDocument/" .. method, params, TIMEOUT_MS, 0)).result
end

move_to(4, "15s")
vim.lsp.buf.code_action({ apply = true })
wait("the quick fix removes the error", function() return #vim.diagnostic.get(0) == 0 end)
assert(line(4) == '/* 😀é */ scrape_interval = "15s"', line(4))

move_to(4, "scrape_interval")
assert(request("hover").contents.value:find("duration", 1, true))

move_to(3, "[]")
local items = request("completion").items
assert(#items == 1, vim.inspect(items))
vim.lsp.util.apply_text_edits({ items[1].textEdit }, vim.api.nvim_get_current_buf(), client.offset_encoding)

vim.lsp.buf.format({ timeout_ms = TIMEOUT_MS })
assert(line(3):match("^\tforward_to += %[prometheus.remote_write.main.receiver%]$"), line(3))
assert(vim.api.nvim_buf_line_count(0) == 5 and vim.bo.bomb and vim.bo.fileformat == "dos")

move_to(3, "main")
vim.cmd.write()
vim.lsp.buf.definition()
wait("the other file is opened", function() return vim.fn.expand("%:t") == "writer.alloy" end)
assert(vim.fn.line(".") == 1)

assert(client:request_sync("shutdown", nil, TIMEOUT_MS))
client:notify("exit")
