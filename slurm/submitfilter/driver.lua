-- Hosts job_submit.lua for package submitfilter, in Lua 5.1 to 5.4. interpreter.go describes the encoding.
-- The controller sends three values at a time, and this side four.

-- Scripts may assign any global, so those needed here are kept in locals.
local error, pairs, pcall, rawset, setmetatable, tonumber, tostring, type =
	error, pairs, pcall, rawset, setmetatable, tonumber, tostring, type
local format, sub, concat, exit, globals = string.format, string.sub, table.concat, os.exit, _G
local compile = loadstring or load
local requests = assert(io.open("/dev/fd/3", "rb"))
local replies = assert(io.open("/dev/fd/4", "wb"))
io.stdout:setvbuf("line")

local function read()
	local line = requests:read("*l")
	while line == "" do -- the controller checks that this process is alive
		line = requests:read("*l")
	end
	if not line then exit(0) end
	local kind, n = sub(line, 1, 1), tonumber(sub(line, 2))
	if kind == "s" then return n > 0 and requests:read(n) or "" end
	if kind == "f" then return n + 0.0 end -- all of Slurm's numbers are floats
	if kind == "i" then return n end
	if kind == "b" then return n == 1 end
	if kind == "t" then
		local t = {}
		for _ = 1, n do
			local key = read()
			t[key] = read()
		end
		return t
	end
	return nil
end

local function encode(value, depth)
	local kind = type(value)
	if kind == "string" then return "s" .. #value .. "\n" .. value end
	if kind == "number" then return format("f%.17g\n", value) end
	if kind == "boolean" then return value and "b1\n" or "b0\n" end
	if kind ~= "table" then return "n0\n" end
	if depth > 32 then error("the table is nested too deeply", 0) end
	local entries = {}
	for k, v in pairs(value) do
		entries[#entries + 1] = encode(k, depth + 1) .. encode(v, depth + 1)
	end
	return "t" .. #entries .. "\n" .. concat(entries)
end

local function exchange(operation, a, b, c)
	replies:write(encode(operation, 0) .. encode(a, 0) .. encode(b, 0) .. encode(c, 0))
	replies:flush()
	return read(), read(), read()
end

-- ask raises an error of the controller at the script's line that called ask's caller.
local function ask(operation, a, b, c)
	local value, problem = exchange(operation, a, b, c)
	if problem then error(problem, 3) end
	return value
end

-- text converts like lua_tostring.
local function text(value)
	if type(value) == "string" or type(value) == "number" then return tostring(value) end
	return nil
end

local environment = setmetatable({}, {
	__index = function(_, name) return (ask("getenv", text(name))) end,
	__newindex = function(_, name, value) ask("setenv", text(name), text(value)) end,
})

local function new_job_desc()
	local known = {} -- values that were read since the last write, each in a table because it may be nil
	return setmetatable({}, {
		__index = function(_, name)
			if name == "environment" then return environment end
			known[name] = known[name] or {ask("get", text(name))}
			return known[name][1]
		end,
		__newindex = function(_, name, value)
			known = {}
			ask("set", text(name), text(value), text(value) and tonumber(value))
		end,
	})
end

-- records returns a table of records by key. A field is fetched for all of them at once, since scripts loop.
local function records(kind, keys)
	local columns, list = {}, {}
	for key in pairs(keys) do
		list[key] = setmetatable({}, {__index = function(_, name)
			columns[name] = columns[name] or ask("column", kind, text(name))
			return columns[name][key]
		end})
	end
	return list
end

local slurm = {}
local fetched = {} -- slurm.jobs and slurm.reservations of the current call
setmetatable(slurm, {__index = function(_, name)
	if name ~= "jobs" and name ~= "reservations" then return nil end
	fetched[name] = fetched[name] or records(name, ask("keys", name))
	return fetched[name]
end})

function slurm.log(level, message) ask("log", text(message), tonumber(level)) end
function slurm.error(message) ask("log", text(message), -1) end
function slurm.user_msg(message) ask("user_msg", text(message)) end
function slurm.log_error(...) slurm.error(format(...)) end
function slurm.log_user(...) slurm.user_msg(format(...)) end
for name, level in pairs({info = 0, verbose = 1, debug = 2, debug2 = 3, debug3 = 4, debug4 = 5}) do
	slurm["log_" .. name] = function(...) slurm.log(level, format(...)) end
end
for _, name in pairs({"time_str2mins", "get_qos_priority", "from_json", "from_yaml"}) do
	slurm[name] = function(value) return (ask(name, text(value))) end
end
for _, name in pairs({"to_json", "to_yaml"}) do
	slurm[name] = function(value) return (ask(name, nil, value)) end
end

local commands = {}

function commands.compile(source)
	if sub(source, 1, 3) == "\239\187\191" then source = sub(source, 4) end -- as loadfile does
	if sub(source, 1, 1) == "#" then source = "--" .. source end
	local chunk, problem = compile(source, "@job_submit.lua")
	return chunk or error(problem, 0)
end

function commands.load(source, constants)
	for name, value in pairs(constants) do rawset(slurm, name, value) end
	globals.slurm = slurm
	commands.compile(source)()
	for _, name in pairs({"slurm_job_submit", "slurm_job_modify"}) do
		if type(globals[name]) ~= "function" then error("job_submit.lua does not define the function " .. name, 0) end
	end
end

function commands.slurm_job_submit(partitions, uid)
	return globals.slurm_job_submit(new_job_desc(), records("partitions", partitions), uid)
end

function commands.slurm_job_modify(partitions, uid)
	local job_rec = setmetatable({}, {__index = function(_, name) return (ask("job_rec", text(name))) end})
	return globals.slurm_job_modify(new_job_desc(), job_rec, records("partitions", partitions), uid)
end

local command, a, b = read(), read(), read()
while true do
	fetched = {}
	local ok, result = pcall(commands[command], a, b)
	if ok then
		command, a, b = exchange("return", text(result) and tonumber(result))
	else
		command, a, b = exchange("raise", text(result) or "job_submit.lua raised an error", result == "not enough memory")
	end
end
