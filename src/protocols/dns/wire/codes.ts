/** Numbers of the protocol, as RFC 1035 and those after it have them. */

export const HEADER_BYTES = 12;
export const LABEL_BYTES_MAX = 63;
/** Of a name with its lengths, the last zero too. */
export const NAME_BYTES_MAX = 255;
/** What everybody takes who does not say how much. */
export const PLAIN_BYTES_MAX = 512;
/** Of a message over TCP, whose length stands in two bytes. */
export const MESSAGE_BYTES_MAX = 65_535;
/** The record by which an asker says how much he takes, without data of its own. */
export const OPT_BYTES = 11;

export const TYPE = {
  A: 1,
  NS: 2,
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
  /** Of the asker's EDNS; its upper bits stand in the OPT record. */
  badVersion: 16,
} as const;

export type Rcode = (typeof RCODE)[keyof typeof RCODE];
