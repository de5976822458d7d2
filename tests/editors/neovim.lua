-- Edits system/checkout in Neovim, without saving it, and checks what the language server shows.
-- `check.sh` runs it after the configuration of the book.

local WAIT_MAX_MS = 60000

---@param description string
---@param condition fun(): any
local function wait_until(description, condition)
  assert(vim.wait(WAIT_MAX_MS, function() return condition() and true or false end), "timed out: " .. description)
  io.stdout:write("ok: ", description, "\n")
end

--- Moves the cursor to the first occurrence of a text, and returns its 0-based line and column.
---@param text string
---@return integer, integer
local function go_to(text)
  vim.fn.cursor(1, 1)
  local line, column = unpack(vim.fn.searchpos("\\V" .. text))
  assert(line > 0, "the file has no " .. text)
  return line - 1, column - 1
end

vim.cmd.edit(arg[1])
wait_until("the server attaches", function() return vim.lsp.get_clients({ bufnr = 0, name = "splitbrain" })[1] end)

local line, column = go_to('Insert("orders"')
column = column + #'Insert("'
vim.api.nvim_buf_set_text(0, line, column, line, column + #"orders", { "ord" })
wait_until("an error appears at the misspelt table", function()
  local found = vim.diagnostic.get(0, { lnum = line, severity = vim.diagnostic.severity.ERROR })[1]
  return found and found.col == column - 1 and found.end_col == column + #'ord"' and found.message:find("`ord`")
end)

vim.api.nvim_win_set_cursor(0, { line + 1, column + #"ord" })
local position = vim.lsp.util.make_position_params(0, "utf-16")
local _, response = next(assert(vim.lsp.buf_request_sync(0, "textDocument/completion", position, WAIT_MAX_MS)))
local offered = vim.iter(response.result):find(function(item) return item.label == "orders" end)
assert(offered, "completion offers no table: " .. vim.inspect(response))
vim.lsp.util.apply_text_edits({ offered.textEdit }, vim.api.nvim_get_current_buf(), "utf-16")
wait_until("completion inserts a table of the file", function() return vim.fn.getline(line + 1):find('Insert("orders",', 1, true) end)
wait_until("the error clears", function() return #vim.diagnostic.get(0) == 0 end)

go_to("workers")
vim.lsp.buf.hover()
wait_until("hover shows the default", function()
  local window = vim.b.lsp_floating_preview
  local lines = window and vim.api.nvim_buf_get_lines(vim.api.nvim_win_get_buf(window), 0, -1, false)
  return lines and vim.list_contains(lines, "Default: `64`")
end)
