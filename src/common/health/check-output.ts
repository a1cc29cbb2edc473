/** Bounds the output of health checks. */
import { truncateText } from '../lib/truncate-text.js';
import { CHECK_OUTPUT_BYTES_MAX } from '../model/limits.js';

const TRUNCATION_MARKER = ' ... (truncated)';

/**
 * Returns the text if it fits into `bytesMax` bytes of UTF-8. Otherwise returns as many whole
 * characters as fit, followed by a marker.
 */
export function truncateOutput(text: string, bytesMax = CHECK_OUTPUT_BYTES_MAX): string {
  return truncateText(text, bytesMax, TRUNCATION_MARKER);
}
