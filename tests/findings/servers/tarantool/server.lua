-- A set. Each line on port 7000 is a request. The argument is the storage engine.
local json = require("json")
-- Without `force_recovery` it refuses a log whose unsynced end is damaged.
box.cfg({ wal_mode = "fsync", force_recovery = true, checkpoint_interval = 1, memtx_memory = 2 ^ 26, vinyl_memory = 2 ^ 24 })
local elements = box.schema.space.create("elements", { engine = arg[1], if_not_exists = true })
elements:create_index("primary", { if_not_exists = true })

require("socket").tcp_server("0.0.0.0", 7000, function(client)
    local request, result = json.decode(client:read("\n")), setmetatable({}, json.map_mt)
    if request.type == "add" then
        elements:replace({ request.element })
    else
        result.value = elements:pairs():map(function(tuple) return tuple[1] end):totable()
    end
    client:write(json.encode(result) .. "\n")
end)
