/** Limits the size of a text. Pure. */

const UTF8_ENCODER = new TextEncoder();

/** Truncates a text between characters, so that it has at most `bytesMax` bytes with the marker. */
export function truncateText(text: string, bytesMax: number, marker = '…'): string {
  const buffer = new Uint8Array(bytesMax);
  if (UTF8_ENCODER.encodeInto(text, buffer).read === text.length) return text;
  const { written } = UTF8_ENCODER.encodeInto(marker, buffer);
  return text.slice(0, UTF8_ENCODER.encodeInto(text, buffer.subarray(written)).read) + marker;
}
