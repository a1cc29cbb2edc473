/** Bounds the output of health checks. */
import { CHECK_OUTPUT_BYTES_MAX } from '../model/limits.js';

const TRUNCATION_MARKER = ' ... (truncated)';
const UTF8_ENCODER = new TextEncoder();

/**
 * Returns the text if it fits into `bytesMax` bytes of UTF-8. Otherwise returns as many whole
 * characters as fit, followed by a marker.
 */
export function truncateOutput(text: string, bytesMax = CHECK_OUTPUT_BYTES_MAX): string {
  const buffer = new Uint8Array(bytesMax);
  if (UTF8_ENCODER.encodeInto(text, buffer).read === text.length) return text;
  const { read } = UTF8_ENCODER.encodeInto(text, buffer.subarray(TRUNCATION_MARKER.length));
  return text.slice(0, read) + TRUNCATION_MARKER;
}
