-- A Wireshark dissector for the datagrams of gossip networks, wire versions 1 and 2.
--
-- Put this file into Wireshark's folder for personal Lua plugins (`tshark -G folders` names it), or
-- hand it to tshark: `tshark -X lua_script:scripts/gossip.lua -r FILE`. It was tried with Wireshark
-- 3.4, 4.0, 4.4 and 4.6, whose Lua is 5.2 or 5.4. For root, 4.4 and later run only scripts in the global folder.
--
-- Read it beside docs/internals/wire-format.md and protocol/src/datagram (header.rs, discovery.rs, frame.rs,
-- extension.rs, transfer.rs). It has their order: how numbers are
-- written, the parts of frames, the frames, the datagram; then all that Wireshark is told. Each
-- frame is described once, in the table `frames`; its fields, its bytes and its place in the tree
-- all follow from that, so `gossip.rumor.hops` is the part `hops` of the frame `rumor`.
--
-- A datagram that a node would refuse is flagged `gossip.malformed`, for the same reasons as in
-- there, except for its tag and its session: the capture does not have the key.
--
-- FIELDS
--
-- Every name begins with `gossip.`. With this file among the plugins, `tshark -G fields` lists them all.
--
-- Datagrams
--   form                 0 hello, 1 welcome, 2 opening, 3 session, 4 discover, 5 identity, 6 encrypted, 7 piece.
--                        Discover and identity are the polls of seed nodes
--   session              One session, as in `gossip.session == 9a:07:51:c2`
--   receiver             Only handshakes carry it. Otherwise it is the node that sends from the destination
--                        address. tshark looks only at earlier packets unless it has -2, which matters most
--                        if an address passes to another node
--   incarnation          In every form except session
--   version              Version 1 has no form, session or counter, and always an incarnation. There,
--                        `malformed` flags what a node of version 1 would drop
--
-- Copies of a message. Those of all forms are numbered and linked together
--   message.id           Every copy, in any of the following frames
--   rumor                A plain copy. `copy` is its number in the capture, from 1. `first_seen_in` and
--                        `next_seen_in` are the packets of other copies. The path ends at the sender
--   annotated            A copy with a topic or a clock lead. It has the fields of `rumor`, and:
--     annotation.topic
--     annotation.lead    In nanoseconds. "Sent at" is the time of the order stamp, and "Since sent" allows
--                        for the lead if the frame carries it
--     annotation.retain  1 for a retained value, 2 for a message that clears one
--     annotation.after   The last message of the sender's earlier start, which followers get first
--   copy                 A copy of a message in chunks. It has the fields of `rumor`, and manifest.length,
--                        manifest.hash, annotation.topic and annotation.lead
--   run                  Most copies of a stream between hosts. Each gets its id, text and links, and has
--                        the path of the frame before the run
--
-- Parts, which carry a medium message, and in a long burst some shorter messages and chunks. They are joined
-- in any order. The datagram that completes a frame shows it, with its bytes in the tab "Reassembled frame".
-- The Info column of a burst describes its first datagram that completes a frame, if there is one.
--   part.index, part.offset, part.bytes  The part's number from 0, its position in the frame, its content
--   part.length            The length of the whole frame in bytes
--   part.id                The message's id, if known. The first part usually holds it
--   part.reassembled_from  In the packet that completes the frame: the packet of each part
--   part.reassembled_in    In the other packets: the one that completes the frame. tshark needs -2
--   part.duplicate_of      The packet that first had this part. A duplicate does not show the message again
--   part.invalid           The part or the joined frame is invalid. `extension.skipped` has the reason
--
-- Chunks, which are neither joined nor checked against the payload's hash
--   transfer             The id in every frame that offers, requests or carries chunks
--   announce             id, manifest.length, manifest.hash
--   fetch                id, range_count, range.first, range.count
--   fetch_reply          id, accepted
--   chunk                packet, ack_now, id, index, bytes
--   ping                 packet
--   ack                  largest; missing, a bitmap in hexadecimal; missing.packet, each number that it names
--
-- Encryption. `gossip.kind && !gossip.key_initiation && !gossip.key_response` finds frames in clear text
--   key_initiation, key_response  The Noise messages, with ephemeral and tag. An initiation also has required
--                        and offers_aes. A response has choice if it chooses AES
--   key_id               The keys of a datagram. It changes with each rekeying
--   encrypted            The encrypted frames, unless there are none
--   mark, piece_index, piece_offset, train_length  A piece of a train, which is a long encrypted datagram.
--                        The pieces of one train have the same counter, and are not joined
--
-- Other frames
--   extension.type       The kind of an extension. Its fields are named after that kind, as in request.route
--   extension.skipped    Why a node would skip this extension. That does not make the datagram malformed
--   back_pressure, long_back_pressure, large_back_pressure  Requests to slow down
--   member.node          The records of one member, in batches that fit one packet
--   request, response    Surveys, such as those of `list-members`. An answer can span several datagrams, so
--                        its pages are shown as bytes
--   response.outcome.unsupported  The node that does not support the query
--   custom_signal.signal  The number of a custom strategy's signal

local MAGIC, VERSION, TAG_BYTES = string.char(0x67, 0xc5), 2, 16
local RELAYS_MAX = 16
local ABOUT_MAX = 36
local SIGNAL_DATA_BYTES_MAX = 1024
local DATES_MAX = 24
local PART_BYTES, BUCKETS_MAX = 1024, 256
local ROUND_MS_MIN, ROUND_MS_MAX, ROUNDS_MAX = 10, 1000, 1000
-- The default of `suspect-after`: a longer silence is shown.
local HEARD_LATELY_MS = 2000
local DISCOVER_BYTES, CONTACTS_MAX = 192, 3
local ROUTE_NODES_MAX, QUERY_BYTES_MAX, PAGE_BYTES = 32, 256, 896
local CHUNK_BYTES, COPY_PATH_BYTES_MAX, FETCH_RANGES_MAX = 1024, 1000, 128
local MESSAGE_BYTES_MAX = 16777216
local ANNOTATION_BYTES_MAX, TOPIC_BYTES_MAX = 320, 255
local PARTS_MAX, JOINED_BYTES_MAX = 64, 65535
-- Unfinished frames whose parts are kept: at most 64 MiB, and far more than are in flight at once.
local UNFINISHED_MAX = 1024

local proto = Proto("gossip", "Gossip")
local fields = {} -- Every ProtoField by its name.

--------------------------------------------------------------------------------------------------
-- Bytes, numbers, errors
--------------------------------------------------------------------------------------------------

-- Reading ends early with an error that is a table. It has `cut` where the capture holds less than
-- was sent, which is no mistake. Any other error is a mistake in this file, and is not caught.
local function refuse(reason, ...)
  error({ reason = reason:format(...) })
end

local Reader = {}
Reader.__index = Reader

-- Moves over `count` bytes, and returns where they begin.
function Reader:take(count)
  local from = self.at
  if from + count > self.upto then refuse("it breaks off at byte %d", self.upto) end
  if from + count > #self.bytes then
    error({ cut = true, reason = "the capture holds only a part of it" })
  end
  self.at = from + count
  return from
end

function Reader:byte()
  return self.bytes:byte(self:take(1) + 1)
end

-- An unsigned number of `count` bytes, at most four, little endian.
function Reader:fixed(count)
  local from, value = self:take(count), 0
  for at = from + count, from + 1, -1 do value = value * 256 + self.bytes:byte(at) end
  return value
end

local WIDTHS = { [0xfb] = 2, [0xfc] = 4, [0xfd] = 8 }

-- A varint: a Lua number, or a UInt64 where the field has 64 bits. Like nodes, it accepts forms that
-- are longer than needed, but none that is wider than the field.
function Reader:varint(bits)
  local first = self:byte()
  local width = first > 250 and WIDTHS[first] or 0
  if (first > 250 and width == 0) or width * 8 > bits then
    refuse("%02x begins no number of %d bits, at byte %d", first, bits, self.at - 1)
  end
  if width == 8 then
    local low = self:fixed(4)
    return UInt64.new(low, self:fixed(4))
  end
  local value = width == 0 and first or self:fixed(width)
  return bits == 64 and UInt64.new(value) or value
end

-- The length of a list. Each element takes at least one byte, so a length beyond the bytes that are
-- left is refused before any element is read.
function Reader:length()
  local from = self.at
  local length, left = self:varint(64), self.upto - self.at
  if length > UInt64.new(left) then
    refuse("a length of %s at byte %d, and %d bytes are left", tostring(length), from, left)
  end
  return math.floor(length:tonumber())
end

function Reader:flag()
  local value = self:byte()
  if value > 1 then refuse("a flag of %d at byte %d", value, self.at - 1) end
  return value == 1
end

-- Whether a string is UTF-8, as strictly as Rust has it: nothing overlong, no surrogates.
local function is_utf8(text)
  local at = 1
  while at <= #text do
    at = text:match("^[%z\1-\127]+()", at) or at
    local a, b = text:byte(at, at + 1)
    if not a then return true end
    local more = (a >= 0xf0 and 3) or (a >= 0xe0 and 2) or 1
    if a < 0xc2 or a > 0xf4 or not text:find("^" .. ("[\128-\191]"):rep(more), at + 1) then return false end
    if (a == 0xe0 and b < 0xa0) or (a == 0xed and b > 0x9f) then return false end
    if (a == 0xf0 and b < 0x90) or (a == 0xf4 and b > 0x8f) then return false end
    at = at + more + 1
  end
  return true
end

--------------------------------------------------------------------------------------------------
-- The parts of frames
--------------------------------------------------------------------------------------------------

-- A kind of part knows how to declare its fields, how to read itself from bytes, and how to show
-- itself in the tree. A part that was read has its kind, its place, its value, and its own parts by name.

local function read(kind, reader)
  local part = { kind = kind, from = reader.at }
  kind.read(part, reader)
  part.upto = reader.at
  return part
end

local function bytes_of(part, tvb)
  return tvb(part.from, part.upto - part.from)
end

-- "sent_at" to "Sent at".
local function label(name)
  return (name:gsub("_", " "):gsub("^%l", string.upper))
end

-- A part with one field, made by `field` from its name and label. Parts whose bytes Wireshark can
-- read by itself are `raw`.
local function leaf(field, read_value, raw)
  return {
    declare = function(abbr, name) fields[abbr] = field(abbr, label(name)) end,
    read = function(part, reader) part.value = read_value(reader) end,
    show = function(part, tree, tvb, abbr)
      if raw then return tree:add(fields[abbr], bytes_of(part, tvb)) end
      return tree:add(fields[abbr], bytes_of(part, tvb), part.value)
    end,
  }
end

local byte = leaf(ProtoField.uint8, Reader.byte)
local flag = leaf(ProtoField.bool, Reader.flag, true)
local u16 = leaf(ProtoField.uint16, function(reader) return reader:varint(16) end)
local u32 = leaf(ProtoField.uint32, function(reader) return reader:varint(32) end)
local u64 = leaf(ProtoField.uint64, function(reader) return reader:varint(64) end)
local hash = leaf(function(abbr, name)
  return ProtoField.uint64(abbr, name, base.HEX)
end, function(reader) return reader:varint(64) end)

-- Eight bytes, which must be a finite number.
local double = leaf(ProtoField.double, function(reader)
  local value = Struct.unpack("<d", reader.bytes, reader:take(8) + 1)
  if value - value ~= 0 then refuse("no finite number, at byte %d", reader.at - 8) end
  return value
end)

-- A node that must be one: 0 never is.
local node = leaf(ProtoField.uint32, function(reader)
  local number = reader:varint(32)
  if number == 0 then refuse("a node 0, at byte %d", reader.at - 1) end
  return number
end)

-- The start of a node: 0 never is one.
local life = leaf(ProtoField.uint64, function(reader)
  local number = reader:varint(64)
  if number == UInt64.new(0) then refuse("an incarnation 0, at byte %d", reader.at - 1) end
  return number
end)

-- An incarnation. Its width depends on the wire version; its field always has 64 bits.
local incarnation_number = leaf(ProtoField.uint64, function(reader)
  local number = reader:varint(reader.wire.incarnation_bits)
  return type(number) == "number" and UInt64.new(number) or number
end)

-- That many bytes, as they are.
local function raw(count)
  return leaf(ProtoField.bytes, function(reader) reader:take(count) end, true)
end

-- Nanoseconds since 1970.
local time = leaf(function(abbr, name)
  return ProtoField.absolute_time(abbr, name, base.LOCAL)
end, function(reader)
  local ns, second = reader:varint(64), UInt64.new(1000000000)
  return NSTime.new((ns / second):tonumber(), (ns % second):tonumber())
end)

-- A payload, shown as a text. Nodes carry any bytes; the program sends UTF-8. Wireshark ends strings at
-- a zero byte, so that byte is shown as a symbol.
local text = leaf(ProtoField.string, function(reader)
  local length = reader:length()
  local from = reader:take(length)
  local value = reader.bytes:sub(from + 1, from + length)
  if reader.wire.check_text then reader.wire.check_text(value, from) end
  if not is_utf8(value) then value = value:gsub("[\128-\255]", "\xef\xbf\xbd") end
  return (value:gsub("%z", "␀"))
end)

-- The node numbers of a path, as one string and one by one. 0 marks the place where the middle was
-- cut out.
local path = {
  declare = function(abbr, name)
    fields[abbr] = ProtoField.string(abbr, label(name))
    fields[abbr .. ".node"] = ProtoField.uint32(abbr .. ".node", "Node")
  end,
  read = function(part, reader)
    local length = reader:length()
    local upto = reader.at + length
    local within = setmetatable({ bytes = reader.bytes, at = reader.at, upto = upto }, Reader)
    local names = {}
    part.nodes, part.cut, part.bytes = {}, false, length
    while within.at < upto do
      local hop = read(u32, within)
      if hop.value > 0 then
        part.nodes[#part.nodes + 1] = hop
      elseif part.cut then
        refuse("a path that is cut twice, at byte %d", hop.from)
      else
        part.cut = true
      end
      part.first, part.last = part.first or hop.value, hop.value
      names[#names + 1] = hop.value > 0 and ("%d"):format(hop.value) or "…"
    end
    if #part.nodes == 0 then refuse("a path without nodes, at byte %d", reader.at) end
    reader:take(length)
    part.value = table.concat(names, " ➜ ")
  end,
  show = function(part, tree, tvb, abbr)
    local item = tree:add(fields[abbr], bytes_of(part, tvb), part.value)
    for _, hop in ipairs(part.nodes) do u32.show(hop, item, tvb, abbr .. ".node") end
  end,
}

-- An address: `addr` where it is IPv4, `addr6` where it is IPv6.
local address = {
  declare = function(abbr, name)
    fields[abbr] = ProtoField.ipv4(abbr, label(name))
    fields[abbr .. "6"] = ProtoField.ipv6(abbr .. "6", label(name))
  end,
  read = function(part, reader)
    part.variant = reader:varint(32)
    if part.variant > 1 then refuse("an address that is neither IPv4 nor IPv6, at byte %d", part.from) end
    part.octets = reader:take(part.variant == 0 and 4 or 16)
  end,
  show = function(part, tree, tvb, abbr)
    tree:add(fields[part.variant == 0 and abbr or abbr .. "6"], tvb(part.octets, part.upto - part.octets))
  end,
}

-- Named parts one after the other. Together they may have a value, such as `8.1` for an id; `field`
-- makes the field that holds it.
local function struct(parts, field, value, check)
  local kind = {}
  function kind.declare(abbr, name)
    fields[abbr] = (field or ProtoField.none)(abbr, label(name))
    for _, described in ipairs(parts) do
      described[2].declare(abbr .. "." .. described[1], described[1])
    end
  end
  function kind.read(part, reader)
    for _, described in ipairs(parts) do part[described[1]] = read(described[2], reader) end
    if check then check(part, reader) end
    part.value = value and value(part)
  end
  function kind.show_parts(part, item, tvb, abbr)
    for _, described in ipairs(parts) do
      local name = described[1]
      part[name].kind.show(part[name], item, tvb, abbr .. "." .. name)
    end
  end
  function kind.show(part, tree, tvb, abbr)
    local at = bytes_of(part, tvb)
    local item = value and tree:add(fields[abbr], at, part.value) or tree:add(fields[abbr], at)
    kind.show_parts(part, item, tvb, abbr)
  end
  return kind
end

-- A number, and that many parts of one kind; the number is in `…_count`.
local function list(of)
  return {
    declare = function(abbr, name)
      of.declare(abbr, name)
      fields[abbr .. "_count"] = ProtoField.uint32(abbr .. "_count", label(name) .. " count")
    end,
    read = function(part, reader)
      part.count = reader:length()
      part.counted = reader.at
      for at = 1, part.count do part[at] = read(of, reader) end
    end,
    show = function(part, tree, tvb, abbr)
      tree:add(fields[abbr .. "_count"], tvb(part.from, part.counted - part.from), part.count)
      for _, element in ipairs(part) do of.show(element, tree, tvb, abbr) end
    end,
  }
end

-- A part that may be missing: `given` then is nil.
local function option(of)
  local none = {}
  return {
    declare = function(abbr, name)
      of.declare(abbr, name)
      none[abbr] = label(name) .. ": none"
    end,
    read = function(part, reader)
      if reader:flag() then part.given = read(of, reader) end
    end,
    show = function(part, tree, tvb, abbr)
      if part.given then
        of.show(part.given, tree, tvb, abbr)
      else
        tree:add(bytes_of(part, tvb), none[abbr])
      end
    end,
  }
end

-- `8.1`, or `8.1@2` for the second incarnation of node 8.
local function printed(origin, incarnation, sequence)
  local of = incarnation == UInt64.new(1) and "" or ("@%s"):format(tostring(incarnation))
  return ("%d.%s%s"):format(origin, tostring(sequence), of)
end

local id = struct({
  { "origin", u32 },
  { "incarnation", incarnation_number },
  { "sequence", u64 },
}, ProtoField.string, function(part)
  return printed(part.origin.value, part.incarnation.value, part.sequence.value)
end)

-- Ids of one origin: the first, and as many `more` as follow it.
local id_range = struct({
  { "origin", node },
  { "incarnation", incarnation_number },
  { "first", u64 },
  { "more", u64 },
}, ProtoField.string, function(part)
  local origin, incarnation, first = part.origin.value, part.incarnation.value, part.first.value
  local one = printed(origin, incarnation, first)
  if part.more.value == UInt64.new(0) then return one end
  return one .. "–" .. printed(origin, incarnation, first + part.more.value)
end, function(part)
  local first = part.first.value
  if first == UInt64.new(0) then refuse("a range that begins with 0, at byte %d", part.from) end
  if first + part.more.value < first then refuse("a range beyond the last number, at byte %d", part.from) end
end)

-- A node and where it listens; its value is its number.
local peer = struct({
  { "node", node },
  { "addr", address },
  { "port", u16 },
}, ProtoField.uint32, function(part)
  return part.node.value
end)

-- Where a node listens.
local endpoint = struct({ { "addr", address }, { "port", u16 } })

local known = { { "count", u64 }, { "fingerprint", hash }, { "recent", list(id_range) } }
local summary = struct(known)
local page = struct({ { "first", id }, { "end", option(id) } })

-- A message that a signal is about; its value is the id.
local about = struct({ { "id", id }, { "number", u32 } }, ProtoField.string, function(part)
  return part.id.value
end)

-- When a message was sent; its value is the id.
local dated = struct(
  { { "id", id }, { "age_ms", u64 }, { "sent_at", time } },
  ProtoField.string,
  function(part) return part.id.value end
)

--------------------------------------------------------------------------------------------------
-- Words for the Info column
--------------------------------------------------------------------------------------------------

local SHOWN_CHARACTERS, SHOWN_ELEMENTS, INFO_BYTES = 40, 4, 220

-- A text on one line, not too long, and without characters that could drive a terminal: neither
-- control characters nor those that turn the direction of writing.
local function quoted(value)
  local characters, shown = 0, {}
  for character in value:gmatch("[%z\1-\127\194-\244][\128-\191]*") do
    characters = characters + 1
    if characters > SHOWN_CHARACTERS then
      shown[#shown + 1] = "…"
      break
    end
    if character:find("^%c") or character:find("^\194[\128-\159]$") then
      character = ("\\x%02x"):format(character:byte(-1))
    elseif character:find("^\226\128[\142\143\170-\174]$") or character:find("^\226\129[\166-\169]$") then
      character = "\\u20" .. ("%02x"):format((character:byte(2) - 128) * 64 + character:byte(3) - 128)
    end
    shown[#shown + 1] = character
  end
  return "“" .. table.concat(shown) .. "”"
end

-- "8.1, 8.4–8.9 and 3 more", or `nothing` for no elements.
local function enumerated(elements, nothing)
  local shown = {}
  for at = 1, math.min(#elements, SHOWN_ELEMENTS) do shown[at] = tostring(elements[at].value) end
  if #elements == 0 then return nothing end
  local more = #elements - #shown
  return table.concat(shown, ", ") .. (more > 0 and (" and %d more"):format(more) or "")
end

-- A path, without most of its middle if it is long.
local function trail(way)
  if #way.nodes <= 6 then return way.value end
  return ("%d ➜ … ➜ %d ➜ %d"):format(way.first, way.nodes[#way.nodes - 1].value, way.last)
end

local function nodes(elements, nothing)
  local word = #elements == 1 and "node " or "nodes "
  return #elements == 0 and nothing or word .. enumerated(elements)
end

local function how_much_is_known(part)
  local count, recent = tostring(part.count.value), enumerated(part.recent, "")
  if recent ~= "" then recent = ", lately " .. recent end
  if count == "0" then return "knows " .. (recent == "" and "no message" or recent:gsub("^, lately ", "only ")) end
  return "knows " .. count .. (count == "1" and " message" or " messages") .. recent
end

local function on_behalf_of(part)
  return part.on_behalf_of.given and (" for node %d"):format(part.on_behalf_of.given.value) or ""
end

--------------------------------------------------------------------------------------------------
-- The frames
--------------------------------------------------------------------------------------------------

-- A frame: its name, its parts, its words in the Info column after "node 9", and a check of what
-- its parts do not ensure one by one.
local function frame(name, parts, says, check)
  return { name = name, says = says, body = struct(parts, nil, nil, check) }
end

-- The numbers must be in range, and the path must lead from the origin to the sender in as many hops
-- as the rumor claims; in fewer where it was cut.
local function check_rumor(rumor, reader)
  local hops, relays, way = rumor.hops.value, rumor.relays.value, rumor.path
  if rumor.id.sequence.value == UInt64.new(0) then refuse("a message number 0") end
  if rumor.id.origin.value == 0 then refuse("a message of node 0") end
  if relays < 1 or relays > RELAYS_MAX then refuse("a relays limit of %d", relays) end
  local fit = hops == #way.nodes
  if way.cut then fit = hops > #way.nodes end
  if not fit then refuse("%d hops on the path %s", hops, trail(way)) end
  if way.first ~= rumor.id.origin.value then refuse("%s on the path %s", rumor.id.value, trail(way)) end
  if way.last ~= reader.sender then refuse("the path %s, sent by node %d", trail(way), reader.sender) end
end

local function say_rumor(rumor)
  local said = rumor.text.value
  local what = ("%s %s"):format(rumor.id.value, said == "" and "without its text" or quoted(said))
  local how = rumor.repaired.value and ", repaired" or ""
  if rumor.hops.value == 1 then return ("sends its %s%s"):format(what, how) end
  return ("passes on %s%s, hop %d (%s)"):format(what, how, rumor.hops.value, trail(rumor.path))
end

-- What strategies tell each other, by number. The messages that it is about come last.
local signals = {
  [0] = "calls, and has",
  [1] = "had no",
  [2] = "knew",
  [3] = "answers the call, and spreads",
  [4] = "announces",
  [5] = "asks for",
  [6] = "grafts the link for",
  [7] = "prunes the link for",
  [8] = "wants no copy of",
}

local function check_signal(signal)
  if not signals[signal.signal.value] then refuse("a signal %d", signal.signal.value) end
  if #signal.about > ABOUT_MAX then refuse("a signal about %d messages", #signal.about) end
end

-- The figures that are computed over all nodes, and the steps of that, by number.
local aggregates = { [0] = "average", [1] = "sum", [2] = "count", [3] = "min", [4] = "max" }
local steps = { [0] = "takes part in", [1] = "gives half to", [2] = "answers in" }

local function check_share(share)
  local rounds, length = share.rounds.value, share.round_ms.value
  if not aggregates[share.aggregate.value] then refuse("an aggregate %d", share.aggregate.value) end
  if share.mixing.value > 1 then refuse("a mixing %d", share.mixing.value) end
  if not steps[share.step.value] then refuse("a step %d", share.step.value) end
  if length < ROUND_MS_MIN or length > ROUND_MS_MAX then refuse("rounds of %d ms", length) end
  if rounds < 1 or rounds > ROUNDS_MAX then refuse("%d rounds", rounds) end
  if math.max(share.round.value, share.given_in.value) > rounds then refuse("a round after the last") end
end

-- A probe on behalf of its own sender asks for capabilities.
local function note_capability_probe(probe, reader)
  local given = probe.on_behalf_of.given
  probe.for_capabilities = reader.wire.has_extensions and given and given.value == reader.sender
end

-- If the first entry of a shuffle is its sender, that is the sender's advertised address.
local function note_advertised(shuffle, reader)
  local first = shuffle.peer[1]
  shuffle.advertises = reader.wire.has_extensions and first and first.value == reader.sender
end

local function say_shuffle(shuffle)
  local others = {}
  for at = shuffle.advertises and 2 or 1, #shuffle.peer do others[#others + 1] = shuffle.peer[at] end
  local tells = shuffle.answer.value and "tells in turn of" or "tells of"
  tells = ("%s %s"):format(tells, nodes(others, "nobody"))
  if not shuffle.advertises then return tells end
  return "advertises its address" .. (#others > 0 and " and " .. tells or "")
end

-- A list of bytes. `data` is where they begin.
local byte_list = {
  declare = function(abbr, name) fields[abbr] = ProtoField.bytes(abbr, label(name)) end,
  read = function(part, reader)
    part.count = reader:length()
    part.data = reader:take(part.count)
    part.first = part.count > 0 and reader.bytes:byte(part.data + 1) or nil
  end,
  show = function(part, tree, tvb, abbr)
    if part.count > 0 then tree:add(fields[abbr], tvb(part.data, part.count)) end
  end,
}

local function check_route(route)
  if #route < 2 or #route > ROUTE_NODES_MAX then refuse("a route of %d nodes", #route) end
  local seen = {}
  for _, hop in ipairs(route) do
    if seen[hop.value] then refuse("a route that repeats node %d", hop.value) end
    seen[hop.value] = true
  end
end

local function route_text(route)
  local names = {}
  for at, hop in ipairs(route) do names[at] = ("%d"):format(hop.value) end
  if #names > 6 then names = { names[1], "…", names[#names - 1], names[#names] } end
  return table.concat(names, " ➜ ")
end

local queries = {
  [0] = "members",
  [1] = "status",
  [2] = "a message",
  [3] = "message ids",
  [4] = "transport",
  [5] = "a payload's length",
  [10] = "catching up",
  [11] = "a message in the history",
}

-- The outcomes of a query, by number.
local outcomes = {
  [0] = {
    name = "page",
    body = struct({
      { "clock", time },
      { "snapshot", u64 },
      { "length", u32 },
      { "offset", u32 },
      { "bytes", byte_list },
    }, nil, nil, function(part)
      local count = part.bytes.count
      if count < 1 or count > PAGE_BYTES then refuse("a page of %d bytes", count) end
    end),
    says = function(part)
      return ("%d of %d bytes from offset %d"):format(part.bytes.count, part.length.value, part.offset.value)
    end,
  },
  [1] = {
    name = "unsupported",
    body = u32,
    says = function(part) return ("unsupported by node %d"):format(part.value) end,
  },
  [2] = { name = "unreachable", says = function() return "unreachable" end },
}

-- An enum: a number, and the body of that variant.
local function one_of(noun, variants)
  return {
    declare = function(abbr, name)
      local names = {}
      for number, described in pairs(variants) do
        names[number] = label(described.name)
        if described.body then described.body.declare(abbr .. "." .. described.name, described.name) end
      end
      fields[abbr] = ProtoField.uint32(abbr, label(name), base.DEC, names)
    end,
    read = function(part, reader)
      part.number = read(u32, reader)
      part.described = variants[part.number.value]
      if not part.described then refuse("an unknown %s %d", noun, part.number.value) end
      part.body = part.described.body and read(part.described.body, reader)
    end,
    show = function(part, tree, tvb, abbr)
      u32.show(part.number, tree, tvb, abbr)
      if part.body then part.body.kind.show(part.body, tree, tvb, abbr .. "." .. part.described.name) end
    end,
  }
end

local function has_bit(number, bit)
  return math.floor(number / 2 ^ bit) % 2 == 1
end

-- The feature bits of a capabilities frame, by position.
local feature_names =
  { [0] = "queries", "chunks", "signals", "clocks", "receipts", "dates", "members", "heads", "searches", "parts",
    "history" }

local features = {
  declare = function(abbr, name)
    hash.declare(abbr, name)
    for _, feature in pairs(feature_names) do flag.declare(abbr .. "." .. feature, feature) end
  end,
  read = function(part, reader)
    hash.read(part, reader)
    for bit, feature in pairs(feature_names) do part[feature] = has_bit(part.value:lower(), bit) end
  end,
  show = function(part, tree, tvb, abbr)
    local item = hash.show(part, tree, tvb, abbr)
    for bit = 0, #feature_names do
      local feature = feature_names[bit]
      item:add(fields[abbr .. "." .. feature], bytes_of(part, tvb), part[feature])
    end
  end,
}

local function say_capabilities(e)
  if e.features.history then return "serves history" end
  if e.features.value == UInt64.new(0) then return "serves no history" end
  -- Only releases up to 0.3.0 set the other bits.
  local more = e.features.signals and ", and custom signals" or ""
  if e.features.clocks then more = more .. ", and clocks" end
  if e.features.receipts then more = more .. ", and receipts" end
  if e.features.queries then
    return (e.features.chunks and "supports queries and chunks" or "supports queries") .. more
  end
  return (e.features.chunks and "supports chunks but no queries" or "supports no queries") .. more
end

local function chunks_in(bytes)
  return math.ceil(bytes / CHUNK_BYTES)
end

-- "1 byte" or "2 bytes".
local function counted(count, noun)
  return ("%d %s%s"):format(count, noun, count == 1 and "" or "s")
end

-- The length and hash of a payload; its value describes its size.
local manifest = struct({ { "length", u32 }, { "hash", raw(32) } }, ProtoField.string, function(part)
  local length = part.length.value
  return ("%s in %s"):format(counted(length, "byte"), counted(chunks_in(length), "chunk"))
end, function(part)
  local length = part.length.value
  if length < 1 or length > MESSAGE_BYTES_MAX then refuse("a message of %d bytes", length) end
end)

-- "3", or "3–5" for three chunks.
local function chunk_span(first, count)
  if count == 0 then return ("none from %d"):format(first) end
  return count == 1 and ("%d"):format(first) or ("%d–%d"):format(first, first + count - 1)
end

local chunk_range = struct({ { "first", u32 }, { "count", u32 } }, ProtoField.string, function(part)
  return chunk_span(part.first.value, part.count.value)
end)

local topic = leaf(ProtoField.string, function(reader)
  local length = reader:length()
  local from = reader:take(length)
  local value = reader.bytes:sub(from + 1, from + length)
  if length > TOPIC_BYTES_MAX then refuse("a topic of %d bytes", length) end
  if not is_utf8(value) then refuse("a topic that is not UTF-8") end
  if value:find("[%z\1-\31\127]") or value:find("\194[\128-\159]") then
    refuse("a topic with a control character")
  end
  return value
end)

-- The clock lead, topic and age of a message, in a list of bytes. `given` is nil if the list is
-- empty, or if it is optional and the body ends before it.
local function annotation(is_optional)
  local content = struct({ { "lead", u64 }, { "topic", topic } })
  return {
    declare = function(abbr, name)
      content.declare(abbr, name)
      u64.declare(abbr .. ".age", "age")
      byte.declare(abbr .. ".retain", "retain")
      id.declare(abbr .. ".after", "after")
      u64.declare(abbr .. ".older_by", "older_by")
    end,
    read = function(part, reader)
      if is_optional and reader.at == reader.upto then return end
      local length = reader:length()
      if length > ANNOTATION_BYTES_MAX then refuse("an annotation of %d bytes", length) end
      local from = reader:take(length)
      local within = setmetatable({ bytes = reader.bytes, at = from, upto = from + length, wire = reader.wire }, Reader)
      if length > 0 then part.given = read(content, within) end
      -- An age that is missing or invalid counts as none.
      local has_age, age = pcall(read, u64, within)
      part.age = has_age and age or nil
      if has_age and within.at < within.upto then part.retain = read(byte, within) end
      local has_after, after = pcall(read, id, within)
      part.after = part.retain and has_after and after or nil
      local has_older_by, older_by = pcall(read, u64, within)
      part.older_by = part.after and has_older_by and older_by or nil
    end,
    show = function(part, tree, tvb, abbr)
      if part.given then content.show(part.given, tree, tvb, abbr) end
      if part.age then u64.show(part.age, tree, tvb, abbr .. ".age") end
      if part.retain then byte.show(part.retain, tree, tvb, abbr .. ".retain") end
      if part.after then id.show(part.after, tree, tvb, abbr .. ".after") end
      if part.older_by then u64.show(part.older_by, tree, tvb, abbr .. ".older_by") end
    end,
  }
end

local function check_annotated(rumor, reader)
  local given, stamp = rumor.annotation.given, rumor.sent_at
  -- Read again, because Wireshark's times cannot hold every number.
  local within = setmetatable({ bytes = reader.bytes, at = stamp.from, upto = stamp.upto }, Reader)
  if given and given.lead.value > within:varint(64) then refuse("a clock lead beyond the stamp") end
  check_rumor(rumor, reader)
end

-- ", topic “cache”, stamped 5 ns ahead", or the parts of it that apply.
local function say_annotation(rumor)
  local given = rumor.annotation.given
  if not given then return "" end
  local name, lead, age = given.topic.value, given.lead.value, rumor.annotation.age
  local retain = rumor.annotation.retain
  return (name == "" and "" or ", topic " .. quoted(name))
    .. (lead == UInt64.new(0) and "" or (", stamped %s ns ahead"):format(tostring(lead)))
    .. (age and age.value > UInt64.new(0) and (", %s ms old"):format(tostring(age.value)) or "")
    .. (retain and ({ ", retained", ", clears a retained value" })[retain.value] or "")
    .. (rumor.annotation.after and ", after " .. rumor.annotation.after.value or "")
end

local function check_copy(copy, reader)
  check_annotated(copy, reader)
  if copy.text.value ~= "" then refuse("a copy with a payload") end
  if copy.path.bytes > COPY_PATH_BYTES_MAX then refuse("a path of %d bytes", copy.path.bytes) end
end

local function say_copy(copy)
  local what = ("%s (%s)"):format(copy.id.value, copy.manifest.value)
  local how = copy.repaired.value and ", repaired" or ""
  if copy.hops.value == 1 then return ("sends its %s%s"):format(what, how) end
  return ("passes on %s%s, hop %d (%s)"):format(what, how, copy.hops.value, trail(copy.path))
end

local function say_fetch(fetch)
  local ranges = fetch.range
  if #ranges == 0 then return ("cancels its fetch of %s"):format(fetch.id.value) end
  local noun = #ranges == 1 and ranges[1].count.value == 1 and "chunk" or "chunks"
  return ("fetches %s %s of %s"):format(noun, enumerated(ranges), fetch.id.value)
end

local function check_fetch_run(e)
  if e.range.more.value >= UInt64(128) then refuse("a fetch of more than 128 messages") end
end

local function say_chunk(chunk)
  local count = chunks_in(chunk.bytes.count)
  return ("sends %s %s of %s (%s, packet %s%s)"):format(
    count == 1 and "chunk" or "chunks",
    chunk_span(chunk.index.value, count),
    chunk.id.value,
    counted(chunk.bytes.count, "byte"),
    tostring(chunk.packet.value),
    chunk.ack_now.value and ", ack now" or ""
  )
end

-- A varint of 128 bits, which Wireshark has no type for. Its value is hexadecimal digits, and
-- `bits` lists the positions that are set, highest first.
local bitmap = leaf(ProtoField.string)
function bitmap.read(part, reader)
  local first = reader:byte()
  if first == 0xff then refuse("ff begins no number of 128 bits, at byte %d", part.from) end
  local width = first == 0xfe and 16 or WIDTHS[first]
  local from = width and reader:take(width) or part.from
  local digits = {}
  part.bits = {}
  for at = width or 1, 1, -1 do
    local value = reader.bytes:byte(from + at)
    digits[#digits + 1] = ("%02x"):format(value)
    for bit = 7, 0, -1 do
      if has_bit(value, bit) then part.bits[#part.bits + 1] = (at - 1) * 8 + bit end
    end
  end
  part.value = "0x" .. table.concat(digits):match("^0*(.+)$")
end

-- The bitmap of an acknowledgement, with the packet numbers that `note_missing` derives from it.
local missing_packets = {
  declare = function(abbr, name)
    bitmap.declare(abbr, name)
    u64.declare(abbr .. ".packet", "packet")
  end,
  read = bitmap.read,
  show = function(part, tree, tvb, abbr)
    local item = bitmap.show(part, tree, tvb, abbr)
    for _, packet in ipairs(part.packets) do
      item:add(fields[abbr .. ".packet"], packet.value):set_generated()
    end
  end,
}

local function note_missing(ack)
  local largest, packets = ack.largest.value, {}
  for _, bit in ipairs(ack.missing.bits) do
    -- Bits that reach below packet 0 name no packet.
    if UInt64.new(bit) < largest then packets[#packets + 1] = { value = largest - UInt64.new(bit + 1) } end
  end
  ack.missing.packets = packets
end

local function say_ack(ack)
  local missing = enumerated(ack.missing.packets)
  local except = missing and (" except %s"):format(missing) or ""
  return ("acknowledges packets up to %s%s"):format(tostring(ack.largest.value), except)
end

-- Bit 0 of a byte of flags.
local lowest_bit = leaf(function(abbr, name)
  return ProtoField.bool(abbr, name, 8, nil, 0x01)
end, function(reader) return reader:byte() % 2 == 1 end, true)

-- Bit 1 of the byte that was just read.
local second_bit = {
  declare = function(abbr, name) fields[abbr] = ProtoField.bool(abbr, label(name), 8, nil, 0x02) end,
  read = function(part, reader)
    part.from = reader.at - 1
    part.value = reader.bytes:byte(reader.at) % 4 >= 2
  end,
  show = lowest_bit.show,
}

-- The encrypted payload of a key response. Only the choice of AES has one, of one byte before the tag.
local cipher_choice = {
  declare = raw(1).declare,
  read = function(part, reader)
    part.value = reader.upto - reader.at > 16
    if part.value then reader:take(1) end
  end,
  show = function(part, tree, tvb, abbr)
    if part.value then tree:add(fields[abbr], bytes_of(part, tvb)) end
  end,
}

-- What a receipt says about its messages.
local verdicts = { [0] = "does not store", [1] = "is stopping, and has", [2] = "keeps" }

-- The kinds of extension. Each is described like a frame, and its fields are `gossip.NAME.PART` too.
local extension_kind = frame

local member_states = { [0] = "alive", "failed", "left", "forgotten" }

-- A member's state. All but "alive" are followed by a time, which is not shown.
local member_state = leaf(ProtoField.string, function(reader)
  local variant = reader:varint(32)
  if not member_states[variant] then refuse("a member state %d", variant) end
  if variant > 0 then reader:varint(64) end
  return member_states[variant]
end)

local string_value = leaf(ProtoField.string, function(reader)
  local length = reader:length()
  local from = reader:take(length)
  local value = reader.bytes:sub(from + 1, from + length)
  if not is_utf8(value) or value:find("%c") then refuse("invalid text at byte %d", from) end
  return value
end)

local member_tag = struct({ { "key", string_value }, { "text", string_value } })
local member_details = struct({
  { "name", option(string_value) },
  { "version", string_value },
  { "tag", list(member_tag) },
})

-- The details have their own length, so that a later release can append fields.
local sized_details = {
  declare = member_details.declare,
  show = member_details.show,
  read = function(part, reader)
    local length = reader:length()
    local at = reader:take(length)
    member_details.read(part, setmetatable({ bytes = reader.bytes, at = at, upto = at + length }, Reader))
  end,
}

local member = struct({
  { "node", node },
  { "incarnation", u64 },
  { "version", u64 },
  { "state", member_state },
  { "endpoint", option(endpoint) },
  { "border", flag },
  { "details", sized_details },
}, ProtoField.string, function(part) return ("%d %s"):format(part.node.value, part.state.value) end)

-- The bytes of a part, and its records if it is a whole batch.
local batch_bytes = {
  declare = function(abbr, name)
    byte_list.declare(abbr, name)
    member.declare("gossip.member", "member")
  end,
  read = byte_list.read,
  show = function(part, tree, tvb, abbr)
    byte_list.show(part, tree, tvb, abbr)
    for _, record in ipairs(part.records) do member.show(record, tree, tvb, "gossip.member") end
  end,
}

local function check_member_part(e, reader)
  local index, count, bytes = e.index.value, e.count.value, e.bytes
  if index >= count or count > 8 then refuse("part %d of %d", index, count) end
  if bytes.count > PART_BYTES then refuse("a part of %d bytes", bytes.count) end
  bytes.records = {}
  if count > 1 then return end
  -- Like a node, keep the records before the first malformed one.
  local within = setmetatable({ bytes = reader.bytes, at = bytes.data, upto = bytes.upto }, Reader)
  local valid, result = pcall(function()
    within:varint(64)
    while within.at < within.upto do table.insert(bytes.records, read(member, within)) end
  end)
  if not valid and type(result) ~= "table" then error(result, 0) end
end
local store_summary_parts = { { "version", u64 }, { "fingerprint", hash }, { "overflowed", flag } }

-- The retained message with the highest stamp on a topic. It has no length if the sender lacks it.
local topic_head = struct({
  { "topic", topic },
  { "stamp", time },
  { "id", id },
  { "length", option(u32) },
}, ProtoField.string, function(part)
  local lacking = part.length.given and "" or " (not held)"
  return ("%s on %s%s"):format(part.id.value, quoted(part.topic.value), lacking)
end, function(part)
  if part.topic.value == "" then refuse("a head without a topic") end
  if part.id.origin.value == 0 or part.id.sequence.value == UInt64.new(0) then
    refuse("a head with the id %s", part.id.value)
  end
end)

-- A length or an offset in a frame that travels in parts.
local joined_bytes = leaf(ProtoField.uint32, function(reader)
  local number = reader:varint(64)
  if number > UInt64.new(JOINED_BYTES_MAX) then refuse("a frame of %s bytes or more", tostring(number)) end
  return math.floor(number:tonumber())
end)

-- The rest of a body. Its value is those bytes.
local remainder = leaf(ProtoField.bytes, function(reader)
  return reader.bytes:sub(reader:take(reader.upto - reader.at) + 1, reader.upto)
end, true)

local function check_part(e)
  local count, length = #e.bytes.value, e.length.value
  if e.index.value >= PARTS_MAX then refuse("a part with index %d", e.index.value) end
  if count == 0 then refuse("an empty part") end
  if e.offset.value + count > length then refuse("a part that ends beyond its frame of %d bytes", length) end
end

-- `message` and `problem` are set by `reassembly.on_datagram`.
local function say_part(e)
  local first = e.offset.value
  local last = first + #e.bytes.value - 1
  return ("sends part %d, bytes %d to %d of %d"):format(e.index.value, first, last, e.length.value)
    .. (e.message and (" (message %s)"):format(e.message) or "")
    .. (e.problem and ", which is skipped: " .. e.problem or "")
end

local extensions = {
  [0] = extension_kind("capabilities", { { "features", features } }, say_capabilities),
  [1] = extension_kind("request", {
    { "route", list(u32) },
    { "survey", u64 },
    { "sent_at", u64 },
    { "offset", u32 },
    { "query", byte_list },
  }, function(e)
    return ("queries %s (%s)"):format(queries[e.query.first] or "something unknown", route_text(e.route))
  end, function(e)
    check_route(e.route)
    if e.query.count > QUERY_BYTES_MAX then refuse("a query of %d bytes", e.query.count) end
  end),
  [2] = extension_kind("response", {
    { "route", list(u32) },
    { "survey", u64 },
    { "sent_at", u64 },
    { "outcome", one_of("outcome", outcomes) },
  }, function(e)
    return ("responds (%s): %s"):format(route_text(e.route), e.outcome.described.says(e.outcome.body))
  end, function(e) check_route(e.route) end),
  [3] = extension_kind("copy", {
    { "id", id },
    { "sent_at", time },
    { "relays", byte },
    { "repaired", flag },
    { "hops", u32 },
    { "path", path },
    { "text", text },
    { "manifest", manifest },
    { "annotation", annotation(true) },
  }, function(e) return say_copy(e) .. say_annotation(e) end, check_copy),
  [4] = extension_kind("announce", { { "id", id }, { "manifest", manifest } }, function(e)
    return ("is receiving %s (%s)"):format(e.id.value, e.manifest.value)
  end, function(e)
    if e.id.sequence.value == UInt64.new(0) then refuse("a message number 0") end
    if e.id.origin.value == 0 then refuse("a message of node 0") end
  end),
  [5] = extension_kind("fetch", { { "id", id }, { "range", list(chunk_range) } }, say_fetch, function(e)
    if #e.range > FETCH_RANGES_MAX then refuse("a fetch of %d ranges", #e.range) end
  end),
  [6] = extension_kind("fetch_reply", { { "id", id }, { "accepted", flag } }, function(e)
    return ("%s the fetch of %s"):format(e.accepted.value and "accepts" or "refuses", e.id.value)
  end),
  [7] = extension_kind("chunk", {
    { "packet", u64 },
    { "ack_now", flag },
    { "id", id },
    { "index", u32 },
    { "bytes", byte_list },
  }, say_chunk, function(e)
    if e.bytes.count == 0 then refuse("an empty chunk") end
  end),
  [8] = extension_kind("ping", { { "packet", u64 } }, function(e)
    return ("asks for an acknowledgement (packet %s)"):format(tostring(e.packet.value))
  end),
  [9] = extension_kind("ack", { { "largest", u64 }, { "missing", missing_packets } }, say_ack, note_missing),
  [10] = extension_kind("annotated", {
    { "id", id },
    { "sent_at", time },
    { "relays", byte },
    { "repaired", flag },
    { "hops", u32 },
    { "path", path },
    { "text", text },
    { "annotation", annotation(false) },
  }, function(e) return say_rumor(e) .. say_annotation(e) end, check_annotated),
  [11] = extension_kind("key_initiation", {
    { "ephemeral", raw(32) },
    { "tag", raw(16) },
    { "required", lowest_bit },
    { "offers_aes", second_bit },
  }, function(e)
    local offer = e.offers_aes.value and " with an offer of AES" or ""
    return "starts a key exchange" .. offer .. (e.required.value and ", and requires encryption" or "")
  end),
  [12] = extension_kind("key_response", {
    { "ephemeral", raw(32) },
    { "choice", cipher_choice },
    { "tag", raw(16) },
  }, function(e)
    return "answers a key exchange" .. (e.choice.value and ", and chooses AES" or "")
  end),
  [13] = extension_kind("custom_signal", {
    { "strategy", raw(4) },
    { "signal", byte },
    { "about", list(about) },
    { "data", byte_list },
  }, function(e)
    local content = e.data.count > 0 and ("with %d bytes"):format(e.data.count)
      or "about " .. enumerated(e.about, "nothing")
    return ("sends custom signal %d %s"):format(e.signal.value, content)
  end, function(e)
    if #e.about > ABOUT_MAX then refuse("a signal about %d messages", #e.about) end
    if e.data.count > SIGNAL_DATA_BYTES_MAX then refuse("a signal with %d bytes", e.data.count) end
  end),
  [14] = extension_kind("clock", {
    { "reply", flag },
    { "asked_at", u64 },
    { "wall", time },
    { "stamp", time },
  }, function(e) return e.reply.value and "replies with the time" or "asks for the time" end),
  [15] = extension_kind("receipt", { { "verdict", u32 }, { "range", list(id_range) } }, function(e)
    return ("%s %s"):format(verdicts[e.verdict.value], enumerated(e.range, "nothing"))
  end, function(e)
    if not verdicts[e.verdict.value] then refuse("a verdict %d", e.verdict.value) end
  end),
  [16] = extension_kind("large_back_pressure", { { "wave", u64 } }, function()
    return "asks all to hold large messages"
  end),
  [17] = extension_kind("dates", { { "dated", list(dated) } }, function(e)
    return "dates " .. enumerated(e.dated, "nothing")
  end, function(e)
    if #e.dated > DATES_MAX then refuse("%d dates", #e.dated) end
  end),
  [18] = extension_kind("member_fingerprint", {
    { "request", flag },
    { "current", flag },
    { "count", u32 },
    { "hash", hash },
    { "clock_ms", u64 },
    { "receiver", option(endpoint) },
  }, function(e) return "lists " .. counted(e.count.value, "member") end),
  [19] = extension_kind("member_digest", { { "bucket", list(raw(4)) } }, function()
    return "asks for the members that differ"
  end, function(e)
    if #e.bucket < 1 or #e.bucket > BUCKETS_MAX then refuse("%d buckets", #e.bucket) end
  end),
  [20] = extension_kind("member_part", {
    { "batch", u32 },
    { "index", byte },
    { "count", byte },
    { "bytes", batch_bytes },
  }, function(e)
    local part = ("in part %d of %d"):format(e.index.value + 1, e.count.value)
    return "reports members " .. enumerated(e.bytes.records, part)
  end, check_member_part),
  [21] = extension_kind("member_ack", { { "batch", u32 }, { "parts", byte } }, function(e)
    return ("acknowledges member batch %d"):format(e.batch.value)
  end),
  [22] = extension_kind("no_member_table", {}, function() return "keeps no member table" end),
  [23] = extension_kind("store_summary", store_summary_parts, function(e)
    return "has heads of version " .. tostring(e.version.value)
  end),
  [24] = extension_kind("want_heads", { { "after", u64 } }, function(e)
    return "asks for the heads after version " .. tostring(e.after.value)
  end),
  [25] = extension_kind("heads", {
    { "after", u64 },
    { "up_to", u64 },
    { "more", flag },
    { "head", list(topic_head) },
  }, function(e) return "lists heads: " .. enumerated(e.head, "none") end),
  [26] = extension_kind("store_ack", store_summary_parts, function(e)
    return "acknowledges heads of version " .. tostring(e.version.value)
  end),
  [27] = extension_kind("catching_up", {
    { "began", u64 },
    { "lead_age_ms", option(u64) },
  }, function() return "is catching up" end),
  [28] = extension_kind("caught_up", {
    { "began", u64 },
    { "stamp", time },
    { "store", struct(store_summary_parts) },
  }, function() return "has caught up" end),
  [29] = extension_kind("ack_delay", { { "microseconds", u32 } }, function(e)
    return ("answers after %d µs"):format(e.microseconds.value)
  end),
  [30] = extension_kind("padding", {}, function() return "pads the datagram" end),
  [31] = extension_kind("run", { { "copy", list(struct({ { "later_ns", u64 }, { "text", text } })) } },
    function(e) return ("and the next %d"):format(e.copy.count) end),
  [32] = extension_kind("long_back_pressure", { { "wave", u64 } }, function()
    return "asks all to hold messages for a second"
  end),
  [33] = extension_kind("sought", { { "token", hash }, { "range", list(id_range) } }, function(e)
    return "seeks " .. enumerated(e.range, "nothing")
  end),
  [34] = extension_kind("held", { { "token", hash }, { "range", list(id_range) } }, function(e)
    return "still holds " .. enumerated(e.range, "nothing")
  end),
  [35] = extension_kind("coming", { { "token", hash }, { "range", list(id_range) } }, function(e)
    return "can get " .. enumerated(e.range, "nothing")
  end),
  [36] = extension_kind("overdue", { { "token", hash }, { "head", list(topic_head) } }, function(e)
    return "reports as overdue: " .. enumerated(e.head, "nothing")
  end),
  [37] = extension_kind("fetching", {
    { "entry", list(struct({
      { "age_ms", u64 },
      { "item", one_of("item", { [0] = { name = "member", body = u32 }, { name = "messages", body = id_range } }) },
    })) },
  }, function(e) return "is fetching " .. counted(e.entry.count, "item") end, function(e)
    if e.entry.count > 24 then refuse("%d items", e.entry.count) end
  end),
  [38] = extension_kind("fetch_run", { { "range", id_range } }, function(e)
    return "fetches " .. e.range.value
  end, check_fetch_run),
  [39] = extension_kind("run_reply", { { "range", id_range } }, function(e)
    return "accepts the fetch of " .. e.range.value
  end, check_fetch_run),
  [40] = extension_kind("part", {
    { "index", byte },
    { "length", joined_bytes },
    { "offset", joined_bytes },
    { "bytes", remainder },
  }, say_part, check_part),
  [41] = extension_kind("want_history", {
    { "token", u64 },
    { "next_page", u32 },
    { "wanted", one_of("wanted", {
      [0] = { name = "catalogue", body = struct({ { "bytes_max", u64 }, { "age_max_ms", option(u64) } }) },
      { name = "messages", body = list(id_range) },
    }) },
  }, function(e) return "wants page " .. tostring(e.next_page.value) .. " of the history" end, function(e)
    local ranges = e.wanted.body.count or 0
    if ranges > 32 then refuse("%d ranges", ranges) end
  end),
  [42] = extension_kind("answer_time", { { "timestamp", option(u32) } }, function()
    return "measures the way back"
  end),
}

-- The body of an extension. Nodes skip an unknown kind, an invalid body and bytes after the known
-- fields, so none of these makes the datagram malformed.
local extension_body = {
  declare = function(abbr, name)
    byte_list.declare(abbr, name)
    fields["gossip.extension.skipped"] = ProtoField.string("gossip.extension.skipped", "Skipped")
    for _, described in pairs(extensions) do
      described.body.declare("gossip." .. described.name, described.name)
    end
  end,
  read = byte_list.read,
  show = function(part, tree, tvb, abbr)
    byte_list.show(part, tree, tvb, abbr)
    if part.skipped then
      tree:add(fields["gossip.extension.skipped"], bytes_of(part, tvb), part.skipped)
    else
      part.known.kind.show(part.known, tree, tvb, "gossip." .. part.described.name)
    end
  end,
}

local function decode_extension(extension, reader)
  local body = extension.body
  body.described = extensions[extension.type.value]
  if not body.described then
    body.skipped = "unknown kind"
    return
  end
  local within = setmetatable({ bytes = reader.bytes, at = body.data, upto = body.upto }, Reader)
  within.wire, within.sender = reader.wire, reader.sender
  local valid, result = pcall(read, body.described.body, within)
  if not valid and type(result) ~= "table" then error(result, 0) end
  if valid then body.known = result else body.skipped = result.reason end
end

local frames = {
  [0] = frame("rumor", {
    { "id", id },
    { "sent_at", time },
    { "relays", byte },
    { "repaired", flag },
    { "hops", u32 },
    { "path", path },
    { "text", text },
  }, say_rumor, check_rumor),
  [1] = frame("have", { { "range", list(id_range) } }, function(f)
    return ("asks: have you %s?"):format(enumerated(f.range, "nothing"))
  end),
  [2] = frame("got", { { "range", list(id_range) } }, function(f)
    return ("has %s"):format(enumerated(f.range, "nothing"))
  end),
  [3] = frame("want", { { "range", list(id_range) } }, function(f)
    return ("wants %s"):format(enumerated(f.range, "nothing"))
  end),
  [4] = frame("summary", known, how_much_is_known),
  [5] = frame("ranges", {
    { "summary", summary },
    { "page", page },
    { "held", list(id_range) },
    { "gone", list(id_range) },
  }, function(f)
    local gone = #f.gone > 0 and ("; gone are %s"):format(enumerated(f.gone)) or ""
    return ("lists what it holds: %s%s"):format(enumerated(f.held, "nothing"), gone)
  end),
  [6] = frame("offer", {
    { "summary", summary },
    { "page", page },
    { "wanting", flag },
    { "held", list(id_range) },
  }, function(f)
    local wanting = f.wanting.value and " and lacks some of what was listed" or ""
    return ("offers %s%s"):format(enumerated(f.held, "nothing"), wanting)
  end),
  [7] = frame("beat", {
    { "asking", flag },
    { "version", u32 },
    { "seen", u32 },
    { "heard", option(u32) },
  }, function(f)
    local does = f.asking.value and "asks for a link" or "keeps its link up"
    local heard = f.heard.given and f.heard.given.value
    if heard and heard < HEARD_LATELY_MS then return does end
    return does .. (heard and (", heard nothing for %d ms"):format(heard) or ", heard nothing yet")
  end),
  [8] = frame("neighbours", { { "version", u32 }, { "spare", flag }, { "peer", list(peer) } }, function(f)
    return ("is linked to %s"):format(nodes(f.peer, "nobody"))
  end),
  [9] = frame("unlink", {}, function() return "drops the link" end),
  [10] = frame("leave", {}, function() return "leaves the network" end),
  [11] = frame("probe", { { "on_behalf_of", option(peer) } }, function(f)
    if f.for_capabilities then return "asks for capabilities" end
    return "asks for a sign of life" .. on_behalf_of(f)
  end, note_capability_probe),
  [12] = frame("answer", { { "on_behalf_of", option(peer) } }, function(f)
    return "gives a sign of life" .. on_behalf_of(f)
  end),
  [13] = frame("probe_for", { { "target", peer } }, function(f)
    return ("asks to have node %d probed"):format(f.target.value)
  end),
  [14] = frame("vouch", { { "node", node } }, function(f)
    return ("heard from node %d just now"):format(f.node.value)
  end),
  [15] = frame("shuffle", { { "peer", list(peer) }, { "answer", flag } }, say_shuffle, note_advertised),
  [16] = frame("component", {
    { "node", node },
    { "incarnation", incarnation_number },
    { "beat", u32 },
    { "stable", flag },
  }, function(f)
    return ("belongs to the component of node %d"):format(f.node.value)
  end),
  [17] = frame("back_pressure", { { "wave", u64 } }, function()
    return "asks all to take in no new texts for a moment"
  end),
  [18] = frame("lacks", { { "range", list(id_range) } }, function(f)
    return ("lacks %s"):format(enumerated(f.range, "nothing"))
  end),
  [19] = frame("signal", { { "signal", u32 }, { "about", list(about) } }, function(f)
    return ("%s %s"):format(signals[f.signal.value], enumerated(f.about, "nothing"))
  end, check_signal),
  [20] = frame("share", {
    { "starter", node },
    { "incarnation", incarnation_number },
    { "number", u32 },
    { "aggregate", u32 },
    { "mixing", u32 },
    { "round_ms", u32 },
    { "rounds", u32 },
    { "round", u32 },
    { "step", u32 },
    { "given_in", u32 },
    { "values", double },
    { "weights", double },
  }, function(f)
    local of = printed(f.starter.value, f.incarnation.value, f.number.value)
    return ("%s %s %s, round %d"):format(steps[f.step.value], aggregates[f.aggregate.value], of, f.round.value)
  end, check_share),
  [21] = frame("timestamp", { { "clock_us", u32 } }, function()
    return "times the answer"
  end),
  [22] = frame("echo", { { "clock_us", u32 } }, function()
    return "echoes a timestamp"
  end),
  [23] = frame("extension", { { "type", u32 }, { "body", extension_body } }, function(f)
    if f.body.known then return f.body.described.says(f.body.known) end
    return ("sends extension %d, which is skipped: %s"):format(f.type.value, f.body.skipped)
  end, decode_extension),
}

--------------------------------------------------------------------------------------------------
-- Wire version 1: its datagrams and its display filters
--------------------------------------------------------------------------------------------------

-- Version 1 has a single header form, 32-bit incarnations and only the frames 0 to 17.
local wire1 = { incarnation_bits = 32, frames = {} }

function wire1.read_header(datagram, reader)
  datagram.sender = read(node, reader)
  datagram.incarnation = read(incarnation_number, reader)
end

function wire1.check_text(value, from)
  if value == "" then refuse("an empty text, at byte %d", from) end
  if not is_utf8(value) then refuse("a text that is not UTF-8, at byte %d", from) end
end

for kind = 0, 17 do wire1.frames[kind] = frames[kind] end
wire1.frames[7] = frame("beat", {
  { "asking", flag },
  { "version", u32 },
  { "seen", u32 },
}, function(f)
  return f.asking.value and "asks for a link" or "keeps its link up"
end)
wire1.frames[16] = {
  name = frames[16].name,
  body = frames[16].body,
  says = function(f) return ("follows the root %d"):format(f.node.value) end,
}

--------------------------------------------------------------------------------------------------
-- A datagram
--------------------------------------------------------------------------------------------------

-- The fields between the version and the frames, by the form of a datagram. `says` is for those
-- without frames. Of these, a form with `bytes_min` may have further bytes, which are ignored.
local nonce = raw(16)
local identity = struct({
  { "instance", raw(8) },
  { "component", struct({ { "node", u32 }, { "incarnation", u64 }, { "beat", u32 }, { "stable", flag } }) },
  { "wants_links", flag },
  { "contact", list(peer) },
}, nil, nil, function(part)
  if #part.contact > CONTACTS_MAX then refuse("an identity with %d contacts", #part.contact) end
end)
local headers = {
  [0] = {
    parts = {
      { "sender", node },
      { "incarnation", life },
      { "receiver", node },
      { "known", u64 },
      { "elsewhere", option(endpoint) },
      { "initiator", nonce },
    },
    says = "says hello to node %d",
  },
  [1] = {
    parts = {
      { "sender", node },
      { "incarnation", life },
      { "receiver", node },
      { "initiator", nonce },
      { "responder", nonce },
    },
    says = "welcomes node %d",
  },
  [2] = {
    parts = {
      { "sender", node },
      { "incarnation", life },
      { "initiator", nonce },
      { "responder", nonce },
      { "counter", u64 },
    },
  },
  [3] = { parts = { { "sender", node }, { "session", raw(4) }, { "counter", u64 } } },
  [4] = {
    parts = { { "sender", node }, { "incarnation", life }, { "nonce", nonce } },
    says = "polls a seed",
    bytes_min = DISCOVER_BYTES,
  },
  [5] = {
    parts = { { "sender", node }, { "incarnation", life }, { "nonce", nonce }, { "identity", identity } },
    says = "identifies itself",
    bytes_min = 0,
  },
  [6] = {
    parts = { { "sender", node }, { "session", raw(4) }, { "key_id", raw(2) }, { "counter", u64 } },
  },
  [7] = {
    parts = {
      { "sender", node },
      { "session", raw(4) },
      { "counter", u64 },
      { "mark", raw(8) },
      { "piece_index", byte },
      { "train_length", joined_bytes },
      { "piece_offset", joined_bytes },
    },
    is_piece = true,
  },
}

-- All bytes up to the tag.
local ciphertext = leaf(ProtoField.bytes, function(reader) reader:take(reader.upto - reader.at) end, true)

local function read_header(datagram, reader)
  datagram.form = read(byte, reader)
  local described = headers[datagram.form.value]
  if not described then refuse("a datagram of unknown form %d", datagram.form.value) end
  -- Only the whole train has a tag.
  if described.is_piece then reader.upto, datagram.is_piece = reader.upto + TAG_BYTES, true end
  for _, part in ipairs(described.parts) do datagram[part[1]] = read(part[2], reader) end
  datagram.says, datagram.bytes_min = described.says, described.bytes_min
end

local wire_versions = {
  [1] = wire1,
  [VERSION] = { incarnation_bits = 64, frames = frames, read_header = read_header, has_extensions = true },
}

-- Reads the whole into `datagram`. If that ends early, `datagram` has the parts read so far. The order
-- of the checks is that of `header::read`.
local function read_datagram(datagram, reader)
  if reader.bytes:sub(1, #MAGIC) ~= MAGIC then refuse("it does not begin with 67 c5") end
  reader:take(#MAGIC)
  datagram.version = read(byte, reader)
  reader.wire = wire_versions[datagram.version.value]
  if not reader.wire then
    refuse("wire version %d; this dissector knows versions 1 to %d", datagram.version.value, VERSION)
  end
  if reader.upto < reader.at + TAG_BYTES then refuse("it is too short for a tag") end
  reader.upto = reader.upto - TAG_BYTES
  reader.wire.read_header(datagram, reader)
  reader.sender = datagram.sender.value
  if datagram.is_piece then
    local from, length = datagram.piece_offset.value, datagram.train_length.value
    local upto = from + reader.upto - reader.at
    if datagram.piece_index.value >= PARTS_MAX or upto == from or upto > length then
      refuse("a piece that does not fit its train")
    end
    datagram.says = ("sends bytes %d to %d of an encrypted train of %d"):format(from, upto - 1, length)
    datagram.started = reader.at
    datagram.encrypted = read(ciphertext, reader)
    return
  end
  if datagram.key_id then
    local length = reader.upto - reader.at
    datagram.says = length == 0 and "confirms a key exchange" or ("sends %d encrypted bytes"):format(length)
    datagram.started = reader.at
    if length > 0 then datagram.encrypted = read(ciphertext, reader) end
    return
  end
  if datagram.bytes_min then
    local length = reader.upto + TAG_BYTES
    if length < datagram.bytes_min then refuse("a discover of only %d bytes", length) end
    return
  end
  if datagram.says then
    if reader.at < reader.upto then refuse("a handshake with frames") end
    return
  end
  if reader.at == reader.upto then refuse("it has no frame") end
  while reader.at < reader.upto do
    datagram.started = reader.at
    local kind = read(u32, reader)
    local described = reader.wire.frames[kind.value]
    if not described then refuse("a frame of unknown kind %d, at byte %d", kind.value, kind.from) end
    local body = read(described.body, reader)
    body.from = kind.from
    datagram.frames[#datagram.frames + 1] = { kind = kind, described = described, body = body }
  end
end

-- Takes a datagram apart. Of its `length` bytes some may not have been captured. `problem` says what is
-- wrong with it, or is nil.
local function parse(bytes, length)
  local datagram = { frames = {}, started = 0 }
  local reader = setmetatable({ bytes = bytes, at = 0, upto = length }, Reader)
  local sound, problem = pcall(read_datagram, datagram, reader)
  if not sound then
    if type(problem) ~= "table" then error(problem, 0) end
    datagram.problem = problem
  end
  return datagram
end

-- What a datagram does, without its sender.
local function predicate(datagram)
  local problem = datagram.problem
  if problem and not problem.cut then return "malformed: " .. problem.reason end
  local phrases, bytes = {}, 0
  if datagram.says and datagram.receiver then
    phrases[1] = datagram.says:format(datagram.receiver.value)
  elseif datagram.identity then
    phrases[1] = ("%s, and names %s"):format(datagram.says, nodes(datagram.identity.contact, "no contact"))
  elseif datagram.says then
    phrases[1] = datagram.says
  end
  for at, one in ipairs(datagram.frames) do
    local shown = one.joined or one
    local phrase = shown.described.says(shown.body)
    bytes = bytes + #phrase
    if at > 1 and bytes > INFO_BYTES then
      phrases[#phrases + 1] = ("… %d more"):format(#datagram.frames - at + 1)
      break
    end
    phrases[#phrases + 1] = phrase
  end
  if problem then phrases[#phrases + 1] = problem.reason end
  return table.concat(phrases, "; ")
end

--------------------------------------------------------------------------------------------------
-- The copies of a message
--------------------------------------------------------------------------------------------------

local messages -- By id and time: the copies of a message so far.
local copies -- By place in the capture: the copy there.
local tenants -- By address: the last node to send from there, its first packet, and the node of each session.

local reassembly = {} -- The functions and the state of "Frames in parts", below.

-- Called before a capture is read, and again before it is read anew.
function proto.init()
  messages, copies, tenants = {}, {}, {}
  reassembly.reset()
end

local function place(address, port)
  return ("%s %d"):format(tostring(address), port)
end

-- The copy of a message at this place. It is noted when the capture is read for the first time, so
-- that every later look at the packet says the same. Two networks may both have a message 8.1; the
-- two differ in their time.
local function copy_of(rumor, tvb, pinfo)
  local at = rumor.joined_at or ("%d:%d"):format(pinfo.number, tvb:offset() + rumor.from)
  if copies[at] then return copies[at] end
  local name = rumor.id.value .. " " .. tostring(rumor.sent_at.value)
  local message = messages[name] or {}
  messages[name] = message
  local copy = { number = #message + 1, packet = pinfo.number, time = pinfo.rel_ts, message = message }
  message[copy.number] = copy
  copies[at] = copy
  return copy
end

-- A span of whole nanoseconds, as Wireshark has it: both parts have the sign.
local function span(ns)
  local sign, rest = ns < 0 and -1 or 1, math.abs(ns)
  local seconds = math.floor(rest / 1e9)
  return NSTime.new(sign * seconds, sign * math.floor(rest - seconds * 1e9))
end

for name, field in pairs({
  copy = { ProtoField.uint32, "Copy number in this capture" },
  first_seen_in = { ProtoField.framenum, "First seen in", base.NONE, frametype and frametype.NONE },
  next_seen_in = { ProtoField.framenum, "Next seen in", base.NONE, frametype and frametype.NONE },
  since_first_seen = { ProtoField.relative_time, "Since first seen" },
  since_sent = { ProtoField.relative_time, "Since sent" },
}) do
  for _, prefix in ipairs({ "gossip.rumor.", "gossip.copy.", "gossip.annotated." }) do
    fields[prefix .. name] = field[1](prefix .. name, field[2], field[3], field[4])
  end
end

fields["gossip.message.id"] = ProtoField.string("gossip.message.id", "Message")

-- Adds to the tree of a rumor or a copy frame what this capture tells of its message.
local function show_copy(rumor, item, tvb, pinfo, prefix)
  local copy = copy_of(rumor, tvb, pinfo)
  local first, following = copy.message[1], copy.message[copy.number + 1]
  local function add(name, value) item:add(fields[prefix .. name], value):set_generated() end
  -- One filter for the copies of all forms.
  item:add(fields["gossip.message.id"], rumor.id.value):set_generated()
  add("copy", copy.number)
  if first ~= copy then
    add("first_seen_in", first.packet)
    add("since_first_seen", span(math.floor((copy.time - first.time) * 1e9 + 0.5)))
  end
  if following then add("next_seen_in", following.packet) end
  -- The time of capture comes as a double, which holds today's dates to some microsecond.
  local second = math.floor(pinfo.abs_ts)
  local microsecond = math.floor((pinfo.abs_ts - second) * 1e6 + 0.5)
  local sent = rumor.sent_at.value
  -- The time field is the order stamp, which is ahead of the send time by the lead.
  local given = rumor.annotation and rumor.annotation.given
  local lead = given and given.lead.value:tonumber() or 0
  add("since_sent", span((second - sent.secs) * 1e9 + microsecond * 1e3 - sent.nsecs + lead))
end

--------------------------------------------------------------------------------------------------
-- Frames in parts
--------------------------------------------------------------------------------------------------

-- Here a part is an extension of kind 40 (protocol/src/datagram/parts.rs). An assembly collects the
-- parts of one frame. The first pass over a capture records what became of each part, and later
-- passes only look that up, so they may visit packets in any order.

function reassembly.reset()
  reassembly.assemblies = {} -- By session and counter of the first part.
  reassembly.records = {} -- By place in the capture: what became of the part there.
  reassembly.unfinished = { oldest = 1, newest = 0, count = 0 } -- A queue of assemblies, with gaps.
end

-- Returns the result of a function that may refuse its input, or nil and the reason.
function reassembly.try(action, ...)
  local valid, result = pcall(action, ...)
  if valid then return result end
  if type(result) ~= "table" then error(result, 0) end
  return nil, result.reason
end

function reassembly.is_part(one)
  return one.described.name == "extension" and one.body.body.described == extensions[40]
end

function reassembly.reader(bytes, datagram)
  local wire, sender = wire_versions[VERSION], datagram.sender.value
  return setmetatable({ bytes = bytes, at = 0, upto = #bytes, wire = wire, sender = sender }, Reader)
end

-- Reads the kind of a joined frame: a rumor (0), or an extension (23) that is a chunk or annotated.
-- Returns the extension's name, or nil for a rumor.
function reassembly.read_kind(reader)
  local kind = reader:varint(32)
  if kind == 0 then return nil end
  if kind ~= 23 then refuse("a frame of kind %d", kind) end
  local extension = reader:varint(32)
  return ({ [7] = "chunk", [10] = "annotated" })[extension] or refuse("an extension of kind %d", extension)
end

-- The id of the message whose frame begins with these bytes.
function reassembly.read_id(bytes, datagram)
  local reader = reassembly.reader(bytes, datagram)
  local extension = reassembly.read_kind(reader)
  if extension then reader:varint(64) end -- The length of the body.
  if extension == "chunk" then
    reader:varint(64) -- The packet number.
    reader:take(1) -- The request for an acknowledgement.
  end
  return read(id, reader).value
end

-- Reads joined bytes into the form that `datagram.frames` has. `rumor` holds the fields of the copy or chunk.
function reassembly.read_frame(bytes, datagram)
  local extension = reassembly.read_kind(reassembly.reader(bytes, datagram))
  local reader = reassembly.reader(bytes, datagram)
  local kind = read(u32, reader)
  local described = frames[kind.value]
  local body = read(described.body, reader)
  body.from = kind.from
  if extension and body.body.skipped then refuse("%s", body.body.skipped) end
  if reader.at < reader.upto then refuse("%s after its end", counted(reader.upto - reader.at, "byte")) end
  return { kind = kind, described = described, body = body, rumor = extension and body.body.known or body }
end

-- The parts of a frame have consecutive counters in one session. Openings have no session id.
function reassembly.key(part, datagram, tvb, pinfo)
  local first, last = datagram.session or datagram.initiator, datagram.session or datagram.responder
  return table.concat({
    place(pinfo.net_src, pinfo.src_port),
    place(pinfo.net_dst, pinfo.dst_port),
    datagram.sender.value,
    tostring(datagram.counter.value - UInt64.new(part.index.value)),
    tvb:raw(first.from, last.upto - first.from),
  }, " ")
end

-- Takes an assembly off the queue and frees the bytes of its parts.
function reassembly.release(assembly)
  local queue = reassembly.unfinished
  queue[assembly.number], queue.count = nil, queue.count - 1
  assembly.pieces = nil
end

-- Begins an assembly, and forgets the oldest unfinished one if there are too many.
function reassembly.begin(key, length)
  local queue = reassembly.unfinished
  if queue.count == UNFINISHED_MAX then
    while not queue[queue.oldest] do queue.oldest = queue.oldest + 1 end
    reassembly.assemblies[queue[queue.oldest].key] = nil
    reassembly.release(queue[queue.oldest])
  end

  queue.newest, queue.count = queue.newest + 1, queue.count + 1
  local assembly = { key = key, number = queue.newest, length = length, missing = length, parts = {}, pieces = {} }
  queue[assembly.number], reassembly.assemblies[key] = assembly, assembly
  return assembly
end

-- Whether two parts can be of one frame: neighbours touch, and others leave room between them.
function reassembly.fit(one, other)
  if one.index == other.index then return one.from == other.from and one.upto == other.upto end
  if one.index > other.index then one, other = other, one end
  if other.index == one.index + 1 then return one.upto == other.from end
  return one.upto < other.from
end

-- Adds a part to its assembly, and returns its record. `position` is its index among the frames.
function reassembly.add(part, position, datagram, tvb, pinfo)
  local index, from, bytes = part.index.value, part.offset.value, part.bytes.value
  if index == 0 and position < #datagram.frames then refuse("a first part that is not the last frame") end
  if index > 0 and position > 1 then refuse("a later part that is not the first frame") end
  if (index == 0) ~= (from == 0) then refuse("part %d at offset %d", index, from) end
  if datagram.counter.value < UInt64.new(index) then refuse("an index above the datagram's counter") end

  local key = reassembly.key(part, datagram, tvb, pinfo)
  local assembly = reassembly.assemblies[key] or reassembly.begin(key, part.length.value)
  local record = { assembly = assembly, packet = pinfo.number, index = index, from = from, upto = from + #bytes }
  if part.length.value ~= assembly.length then refuse("other parts have a frame of %d bytes", assembly.length) end
  for other = 0, PARTS_MAX - 1 do
    local held = assembly.parts[other]
    if held and not reassembly.fit(record, held) then refuse("it does not fit part %d", other) end
  end
  record.original = assembly.parts[index]
  if record.original then return record end
  if assembly.missing == 0 then refuse("its frame is already complete") end

  assembly.parts[index], assembly.pieces[index + 1] = record, bytes
  assembly.missing = assembly.missing - #bytes
  if assembly.missing == 0 then
    record.joined = table.concat(assembly.pieces)
    assembly.completed_by = record
    reassembly.release(assembly)
  end
  local beginning = record.joined or (index == 0 and bytes)
  if beginning then assembly.message = reassembly.try(reassembly.read_id, beginning, datagram) end
  return record
end

-- Gives a part its `record`, `message` and `problem`. If the part completes a valid frame, that frame
-- becomes `joined` of the extension frame.
function reassembly.on_part(position, datagram, tvb, pinfo)
  local one = datagram.frames[position]
  local part = one.body.body.known
  local at = ("%d:%d"):format(pinfo.number, tvb:offset() + one.body.from)
  if not pinfo.visited then
    local record, problem = reassembly.try(reassembly.add, part, position, datagram, tvb, pinfo)
    reassembly.records[at] = record or { problem = problem }
  end

  local record = reassembly.records[at] or {}
  part.problem = record.problem
  if not record.assembly then return end
  part.record, part.message = record, record.assembly.message
  if not record.joined then return end

  local joined, problem = reassembly.try(reassembly.read_frame, record.joined, datagram)
  if not joined then
    part.problem = "the joined frame is invalid: " .. problem
    return
  end
  -- Every joined frame begins at offset 0 of its own bytes, so its copy takes the place of this part.
  joined.rumor.joined_at, joined.bytes = at, record.joined
  one.joined, datagram.completes_frame = joined, true
end

-- As with copies, a datagram that a node drops or an ICMP error quotes does not count.
function reassembly.on_datagram(datagram, tvb, pinfo)
  if datagram.problem or pinfo.in_error_pkt then return end
  for position, one in ipairs(datagram.frames) do
    if reassembly.is_part(one) and one.body.body.known then reassembly.on_part(position, datagram, tvb, pinfo) end
  end
end

fields["gossip.part.id"] = ProtoField.string("gossip.part.id", "Id")
for _, name in ipairs({ "reassembled_in", "reassembled_from", "duplicate_of" }) do
  local abbr = "gossip.part." .. name
  fields[abbr] = ProtoField.framenum(abbr, label(name), base.NONE, frametype and frametype.NONE)
end

-- Not `gossip.malformed`: a node skips the part, and keeps the other frames of the datagram.
reassembly.invalid =
  ProtoExpert.new("gossip.part.invalid", "A node skips this part", expert.group.PROTOCOL, expert.severity.WARN)

-- Adds to the tree of a part what this capture tells of its frame. `body` is that of the extension.
function reassembly.show(body, item)
  local part = body.known or {}
  local problem, record = body.skipped or part.problem, part.record
  local function add(name, value) return item:add(fields[name], value):set_generated() end
  if part.problem then add("gossip.extension.skipped", problem) end
  if problem then item:add_proto_expert_info(reassembly.invalid, "Invalid part: " .. problem) end
  if not record then return end

  if part.message then add("gossip.part.id", part.message) end
  if record.original then add("gossip.part.duplicate_of", record.original.packet) end
  local last = record.assembly.completed_by
  if last == record then
    for index = 0, #record.assembly.parts do
      local held = record.assembly.parts[index]
      local bytes = (" (part %d, bytes %d to %d)"):format(index, held.from, held.upto - 1)
      add("gossip.part.reassembled_from", held.packet):append_text(bytes)
    end
  elseif last then
    add("gossip.part.reassembled_in", last.packet)
  end
end

--------------------------------------------------------------------------------------------------
-- Wireshark
--------------------------------------------------------------------------------------------------

local kinds = {}
for kind, described in pairs(frames) do
  kinds[kind] = label(described.name)
  described.body.declare("gossip." .. described.name, described.name)
end
fields["gossip.magic"] = ProtoField.uint16("gossip.magic", "Magic", base.HEX)
fields["gossip.version"] = ProtoField.uint8("gossip.version", "Version")
local forms = { [0] = "Hello", "Welcome", "Opening", "Session", "Discover", "Identity", "Encrypted", "Piece" }
fields["gossip.form"] = ProtoField.uint8("gossip.form", "Form", base.DEC, forms)
for _, described in pairs(headers) do
  for _, part in ipairs(described.parts) do part[2].declare("gossip." .. part[1], part[1]) end
end
fields["gossip.kind"] = ProtoField.uint32("gossip.kind", "Kind", base.DEC, kinds)
ciphertext.declare("gossip.encrypted", "encrypted frames")
fields["gossip.tag"] = ProtoField.bytes("gossip.tag", "Tag")
fields["gossip.transfer"] = ProtoField.string("gossip.transfer", "Transfer")

local all = {}
for _, field in pairs(fields) do all[#all + 1] = field end
proto.fields = all

local malformed = ProtoExpert.new(
  "gossip.malformed",
  "A node drops this datagram",
  expert.group.MALFORMED,
  expert.severity.ERROR
)
proto.experts = { malformed, reassembly.invalid }

local function note_sender(datagram, session, pinfo)
  if datagram.problem or pinfo.in_error_pkt or pinfo.visited then return end
  local from = place(pinfo.net_src, pinfo.src_port)
  local tenant = tenants[from] or { by_session = {} }
  tenants[from] = tenant
  if tenant.node ~= datagram.sender.value then
    tenant.node = datagram.sender.value
    tenant.since = pinfo.number
  end
  if session then tenant.by_session[session] = tenant.node end
end

-- Only handshakes name their receiver. But a node sends from the address at which it listens, so the
-- receiver is the node that sends from there in the same session, or else the one that has held the
-- address since before this packet.
local function receiver_of(datagram, session, pinfo)
  if datagram.receiver then return datagram.receiver.value end
  local tenant = tenants[place(pinfo.net_dst, pinfo.dst_port)]
  if not tenant then return end
  local partner = session and tenant.by_session[session]
  return partner or (tenant.since <= pinfo.number and tenant.node) or nil
end

local function party(number, port)
  return number and ("node %d"):format(number) or ("port %d"):format(port)
end

-- Gives each copy of a run frame the id, text and links that a frame of its own would have. `first` is
-- the copy that the run continues.
local function show_run(run, first, tree, tvb, pinfo)
  local prefix = first.annotation and "gossip.annotated." or "gossip.rumor."
  local origin, incarnation, later = first.id.origin.value, first.id.incarnation.value, 0
  for at, copy in ipairs(run.copy) do
    later = (later + copy.later_ns.value:tonumber()) % 2 ^ 53
    copy.id = { value = printed(origin, incarnation, first.id.sequence.value + at) }
    copy.sent_at, copy.annotation = { value = first.sent_at.value + span(later) }, first.annotation
    local item = tree:add(fields[prefix .. "id"], bytes_of(copy, tvb), copy.id.value):set_generated()
    text.show(copy.text, item, tvb, prefix .. "text")
    show_copy(copy, item, tvb, pinfo, prefix)
  end
end

local function show_frame(one, tree, tvb, pinfo, whole)
  local described, body = one.described, one.body
  local abbr = "gossip." .. described.name
  local item = tree:add(fields[abbr], bytes_of(body, tvb))
  item:set_text(("%s: node %d %s"):format(label(described.name), whole.sender.value, described.says(body)))
  u32.show(one.kind, item, tvb, "gossip.kind")
  body.kind.show_parts(body, item, tvb, abbr)
  -- A datagram that a node drops is no copy, nor is one that an ICMP error quotes.
  local counts = not whole.problem and not pinfo.in_error_pkt
  if described.name == "rumor" and counts then show_copy(body, item, tvb, pinfo, "gossip.rumor.") end
  local extension = described.name == "extension" and body.body.known
  local before = whole.last_copy
  whole.last_copy = described.name == "rumor" and body
  if reassembly.is_part(one) then reassembly.show(body.body, item) end
  if one.joined then
    show_frame(one.joined, tree, ByteArray.new(one.joined.bytes, true):tvb("Reassembled frame"), pinfo, whole)
    -- A run never continues a joined frame.
    whole.last_copy = false
  end
  if not extension then return end
  if body.body.described.name == "run" and before and counts then show_run(extension, before, item, tvb, pinfo) end
  if body.body.described.name == "annotated" then
    whole.last_copy = extension
    if counts then show_copy(extension, item, tvb, pinfo, "gossip.annotated.") end
    return
  end
  -- One filter for the frames of all kinds that move a large message.
  if extension.id then item:add(fields["gossip.transfer"], extension.id.value):set_generated() end
  if body.body.described.name == "copy" and counts then show_copy(extension, item, tvb, pinfo, "gossip.copy.") end
end

local function show_problem(datagram, tree, tvb)
  local problem = datagram.problem
  local rest = tvb(math.min(datagram.started, tvb:len() - 1))
  if problem.cut then
    tree:add(rest, "Cut short: " .. problem.reason)
  else
    local says = "Malformed: " .. problem.reason
    tree:add(rest, says):add_proto_expert_info(malformed, says)
  end
end

local function show_tag(tree, tvb)
  local item = tree:add(fields["gossip.tag"], tvb(tvb:len() - TAG_BYTES, TAG_BYTES))
  item:append_text(" (not checked: the key is not in the capture)")
end

-- The parts of all forms, in the order in which each form has them.
local SHOWN_IN_ORDER = {
  "version",
  "form",
  "sender",
  "incarnation",
  "receiver",
  "known",
  "elsewhere",
  "initiator",
  "responder",
  "session",
  "key_id",
  "counter",
  "mark",
  "piece_index",
  "train_length",
  "piece_offset",
  "encrypted",
  "nonce",
  "identity",
}

-- Every datagram that begins with the magic is ours.
local function is_ours(tvb)
  return tvb:len() >= #MAGIC and tvb:raw(0, #MAGIC) == MAGIC
end

local displaced = {} -- By port: the dissector that had it before.

-- An error of another dissector is none of ours.
local function ask(other, tvb, pinfo, tree)
  local fine, said = pcall(other.call, other, tvb, pinfo, tree)
  if fine then return said end
  tree:add(tvb(), ("[%s: malformed packet]"):format(tostring(other)))
  return tvb:len()
end

-- With offload, a capture shows a burst of datagrams as one packet. Returns their size: the distance
-- at which the header repeats, up to the sender and in any form. Loopback has no bursts.
local function segment_size(tvb, pinfo)
  local bytes, to = tvb:raw(), tostring(pinfo.net_dst)
  local version, _, sender = bytes:byte(3, 5)
  if to:find("^127%.") or to == "::1" or version ~= VERSION or not sender then return end
  local header = bytes:sub(1, 5 + (WIDTHS[sender] or 0))

  -- A payload may look like a header by chance, but not at every multiple of its distance.
  local function repeats_every(size)
    for at = size, #bytes - #header, size do
      local is_header = bytes:sub(at + 1, at + 3) == header:sub(1, 3)
        and headers[bytes:byte(at + 4)]
        and bytes:sub(at + 5, at + #header) == header:sub(5)
      if not is_header then return false end
    end
    return size + #header <= #bytes
  end

  local second = bytes:find(MAGIC, #header + TAG_BYTES, true)
  while second and not repeats_every(second - 1) do
    second = bytes:find(MAGIC, second + 1, true)
  end
  return second and second - 1
end

-- Returns the datagram's line for the Info column if it completes a frame.
local function show_datagram(tvb, pinfo, tree, prefix)
  local ours = is_ours(tvb)
  local datagram = parse(tvb:raw(), tvb:reported_len())
  reassembly.on_datagram(datagram, tvb, pinfo)
  local session = not datagram.problem and datagram.session and bytes_of(datagram.session, tvb):raw()
  note_sender(datagram, session, pinfo)
  local receiver = receiver_of(datagram, session, pinfo)
  local is_malformed = datagram.problem and not datagram.problem.cut
  local sender = not is_malformed and datagram.sender and datagram.sender.value
  local does = predicate(datagram)
  local says = sender and ("node %d %s"):format(sender, does) or does
  local row = ("%s → %s: %s"):format(party(sender, pinfo.src_port), party(receiver, pinfo.dst_port), does)
  if prefix and not pinfo.in_error_pkt then
    pinfo.cols.protocol = "Gossip"
    pinfo.cols.info = prefix .. row
  end
  local item = tree:add(proto, tvb(), "Gossip, " .. says)
  if ours then item:add(fields["gossip.magic"], tvb(0, #MAGIC)) end
  for _, name in ipairs(SHOWN_IN_ORDER) do
    local part = datagram[name]
    if part then part.kind.show(part, item, tvb, "gossip." .. name) end
  end
  if receiver and not (datagram.receiver or datagram.problem or pinfo.in_error_pkt) then
    item:add(fields["gossip.receiver"], receiver):set_generated()
  end
  for _, one in ipairs(datagram.frames) do show_frame(one, item, tvb, pinfo, datagram) end
  if datagram.problem then show_problem(datagram, item, tvb) end
  -- In another version the tag may be elsewhere.
  if datagram.sender and not datagram.is_piece and tvb:len() == tvb:reported_len() then show_tag(item, tvb) end
  return datagram.completes_frame and row
end

function proto.dissector(tvb, pinfo, tree)
  local other = not is_ours(tvb) and displaced[pinfo.match]
  if other then return ask(other, tvb, pinfo, tree) end
  local size = is_ours(tvb) and segment_size(tvb, pinfo)
  if not size then
    show_datagram(tvb, pinfo, tree, "")
    return tvb:len()
  end
  local prefix = ("burst of %d: "):format(math.ceil(tvb:reported_len() / size))
  local completed
  for at = 0, tvb:len() - 1, size do
    local length = math.min(size, tvb:reported_len() - at)
    if at + length > tvb:len() then
      tree:add(proto, tvb(at), "Cut short: the rest of the burst was not captured")
      break
    end
    local row = show_datagram(tvb(at, length):tvb(), pinfo, tree, at == 0 and prefix)
    completed = completed or row
  end
  -- A burst is often one message in parts, and its first datagram would not show the text.
  if completed then pinfo.cols.info = prefix .. completed end
  return tvb:len()
end

-- The magic tells our datagrams from others, on any port that no other protocol has.
proto:register_heuristic("udp", function(tvb, pinfo, tree)
  if not is_ours(tvb) then return false end
  proto.dissector(tvb, pinfo, tree)
  return true
end)

-- Some ports belong to other protocols, which Wireshark asks first: RX has 7000 to 7009. On the usual
-- ports of our networks we are asked first, and hand on what is not ours. For other ports there are
-- Decode As and the preference udp.try_heuristic_first.
local ports = DissectorTable.get("udp.port")
ports:add_for_decode_as(proto)
for port = 7000, 8000 do
  displaced[port] = ports:get_dissector(port)
  if displaced[port] then ports:add(port, proto) end
end

-- A node wakes its own loop with an empty datagram. Wireshark offers those to no dissector.
local wake_up = Proto("gossip_wake_up", "Gossip wake-up")
local udp_length = Field.new("udp.length")
function wake_up.dissector(_, pinfo, tree)
  if pinfo.src_port ~= pinfo.dst_port or pinfo.net_src ~= pinfo.net_dst then return end
  local length = udp_length()
  if not length or length.value ~= 8 then return end
  pinfo.cols.protocol = "Gossip"
  pinfo.cols.info = ("port %d wakes itself to run a command"):format(pinfo.src_port)
  tree:add(wake_up, "Gossip, an empty datagram with which a node wakes its own loop")
end
register_postdissector(wake_up)
