/** DNS protocol constants, from RFC 1035 and its successors. */

export const HEADER_BYTES = 12;
export const LABEL_BYTES_MAX = 63;
/** Maximum size of an encoded name, including the length bytes and the terminating zero. */
export const NAME_BYTES_MAX = 255;
/** Maximum UDP response size for a client that does not advertise one with EDNS. */
export const DEFAULT_UDP_BYTES_MAX = 512;
/** Maximum size of a message over TCP, which has a two-byte length prefix. */
export const MESSAGE_BYTES_MAX = 65_535;
/**
 * Size of an EDNS0 OPT record without options. A client uses it to advertise its UDP payload size.
 */
export const OPT_BYTES = 11;

export const TYPE = {
  A: 1,
  NS: 2,
  CNAME: 5,
  SOA: 6,
  TXT: 16,
  AAAA: 28,
  SRV: 33,
  OPT: 41,
  IXFR: 251,
  AXFR: 252,
  ANY: 255,
} as const;

export const CLASS = { IN: 1, ANY: 255 } as const;

export const RCODE = {
  ok: 0,
  malformed: 1,
  failed: 2,
  noName: 3,
  notImplemented: 4,
  refused: 5,
  /**
   * BADVERS: the client's EDNS version is unsupported. The upper bits of this code are stored in
   * the OPT record.
   */
  badVersion: 16,
} as const;

export type Rcode = (typeof RCODE)[keyof typeof RCODE];
