// The page's URL fragment: a shipped scenario's name, and the scenario
// itself if it was changed.
//
//     #west-coast-partition
//     #west-coast-partition=q1YqSS0...     (deflate, then base64 as addresses have it)
//     #lease~on                            (a lesson, with its switch on or off)

const SIDES = ["on", "off"];

/** The name of a user's file may have any character. @param {string} name */
export const linkTo = (name) =>
  `#${encodeURIComponent(name).replaceAll("%2F", "/").replaceAll("~", "%7E")}`;

/**
 * @param {{ name: string, text?: string, side?: number }} place `text` is left out if the scenario
 *   is as it was shipped
 */
export async function addressOf({ name, text, side }) {
  const state = side === undefined ? "" : `~${SIDES[side]}`;
  if (text === undefined) return linkTo(name) + state;
  const packed = new Uint8Array(
    await passed(text, new CompressionStream("deflate-raw")).arrayBuffer(),
  );
  const base64 = btoa(Array.from(packed, (byte) => String.fromCharCode(byte)).join(""));
  const safe = base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  return `${linkTo(name)}=${safe}${state}`;
}

/**
 * The opposite. Fails if the address was cut or changed on its way.
 *
 * @param {string} address
 * @returns {Promise<{ name: string, text?: string, side?: number }>}
 */
export async function placeAt(address) {
  const [place, state] = address.replace(/^#/, "").split("~");
  const [[escaped, packed], side] = [
    place.split("="),
    SIDES.includes(state) ? SIDES.indexOf(state) : undefined,
  ];
  const name = decodeURIComponent(escaped);
  if (packed === undefined) return { name, side };
  const binary = atob(packed.replaceAll("-", "+").replaceAll("_", "/"));
  const bytes = Uint8Array.from(binary, (character) => character.charCodeAt(0));
  return { name, side, text: await passed(bytes, new DecompressionStream("deflate-raw")).text() };
}

/**
 * @param {BlobPart} content
 * @param {CompressionStream | DecompressionStream} through
 */
function passed(content, through) {
  return new Response(new Blob([content]).stream().pipeThrough(through));
}
