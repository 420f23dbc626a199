"""`loads` and `dumps` of the module `json`, whose import takes longer than most runs of a test."""
import _json


class Settings:
    strict, object_hook, object_pairs_hook = True, None, None
    parse_int, parse_float, parse_constant = int, float, float


scan = _json.make_scanner(Settings)
encode = _json.make_encoder(None, None, _json.encode_basestring_ascii, None, ": ", ", ", False, False, True)


def loads(text):
    try:
        value, end = scan(text, 0)
        assert not text[end:].strip()
        return value
    except Exception:
        # Only the whole module raises the usual errors, and accepts bytes.
        import json
        return json.loads(text)


def dumps(value):
    return "".join(encode(value, 0))
