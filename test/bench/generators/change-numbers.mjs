/** Instance IDs that contain a change number, which can be found in a message without decoding. */
const PREFIX = 'zq';
const [FIRST_BYTE, SECOND_BYTE] = Buffer.from(PREFIX);
const DIGITS = 6;
const ZERO = '0'.charCodeAt(0);

export function toInstanceId(changeNumber) {
  return `${PREFIX}${String(changeNumber).padStart(DIGITS, '0')}`;
}

/** Calls `visit` with the change number of each instance ID in `bytes`. */
export function forEachChangeNumber(bytes, visit) {
  for (let i = 0; i + PREFIX.length + DIGITS <= bytes.length; i++) {
    if (bytes[i] !== FIRST_BYTE || bytes[i + 1] !== SECOND_BYTE) continue;
    const number = parseDigits(bytes, i + PREFIX.length);
    if (number !== undefined) visit(number);
  }
}

function parseDigits(bytes, offset) {
  let number = 0;
  for (let i = offset; i < offset + DIGITS; i++) {
    const digit = bytes[i] - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    number = number * 10 + digit;
  }
  return number;
}
