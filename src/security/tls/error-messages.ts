/**
 * Translates TLS trust errors into actionable messages. OpenSSL, Node.js and gRPC word the same
 * failures differently, and each side of a connection sees different errors.
 */
import type { ErrorReason } from '../../model/errors.js';

/**
 * Certificate fields as returned by `getPeerCertificate()` of a TLS socket. Empty if the peer
 * presented no certificate.
 */
export interface ShownCertificate {
  readonly valid_from?: string;
  readonly valid_to?: string;
  readonly subjectaltname?: string;
}

/** Formats an error message. `peer` names the other side, for example "r2:8656". */
type Sentence = (who: string, shown: ShownCertificate) => string;
type Row = readonly [seen: RegExp, say: Sentence];

/** Patterns for certificate errors, covering the wording of each TLS library. */
const ENDED = /CERT_HAS_EXPIRED|certificate has expired|validity check failed/i;
const NOT_BEGUN = /CERT_NOT_YET_VALID|not yet valid/i;
const OTHER_USE = /INVALID_PURPOSE|unsuitable certificate purpose|unsupported certificate purpose/i;
const OTHER_HOST =
  /ERR_TLS_CERT_ALTNAME_INVALID|Hostname Verification|does not match SSL server name/i;
const UNKNOWN_CA =
  /UNABLE_TO_VERIFY_LEAF_SIGNATURE|unable to verify the first certificate|SELF_SIGNED_CERT|self-signed certificate|UNABLE_TO_GET_ISSUER_CERT_LOCALLY|unable to get local issuer/i;
/** Errors that a TLS client gets when the other side responds in plaintext. */
const PLAIN =
  /WRONG_VERSION_NUMBER|wrong version number|does not look like a TLS handshake|NotSslRecord/i;
/** ALPN mismatch: a gRPC client connected to an HTTP port, or vice versa. */
const OTHER_PROTOCOL = /no.application.protocol/i;
const NOT_SHOWN = /certificate.required|alert handshake failure|Endpoint read failed/i;

/** Lists every required key usage, because OpenSSL does not report which one is missing. */
const PURPOSE = 'must be for serverAuth and clientAuth, with the key usage digitalSignature';

/** Messages for errors in the peer's certificate, for both inbound and outbound connections. */
const SHOWN: readonly Row[] = [
  [
    ENDED,
    (who, { valid_to: end }) =>
      `the certificate of ${who} ended${end === undefined ? '' : ` on ${end}`}: renew it there`,
  ],
  [
    NOT_BEGUN,
    (who, { valid_from: begin }) =>
      `the certificate of ${who} begins ${begin === undefined ? 'later' : `on ${begin}`}: compare the clocks`,
  ],
  [OTHER_USE, (who) => `the certificate of ${who} is not for this use: it ${PURPOSE}`],
  [
    OTHER_HOST,
    (who, { subjectaltname: names }) =>
      `the certificate of ${who} does not name that host${names === undefined ? '' : `, only ${names}`}: ` +
      'make one that contains this name',
  ],
  [
    UNKNOWN_CA,
    (who) =>
      `the certificate of ${who} is signed by a CA that is unknown here: add that CA to the file of trusted CAs; ` +
      'where it is there, an intermediate certificate is missing at the other side',
  ],
];

/**
 * Messages for errors that only the dialing side sees. They take precedence over the peer
 * certificate rules.
 */
const DIALLED: readonly Row[] = [
  [
    PLAIN,
    (who) =>
      `${who} speaks without TLS: turn TLS on there, or off here, if members speak on that port at all ` +
      '(8656 unless another was set)',
  ],
  [
    NOT_SHOWN,
    (who) => `${who} wants a certificate, and none of a CA that it trusts was shown: see its log`,
  ],
  [
    /alert certificate expired/i,
    (who) => `${who} finds that the certificate of this side has ended: renew it here`,
  ],
  [
    /alert (unknown ca|bad certificate|unsupported certificate)/i,
    (who) => `${who} does not trust the certificate of this side: compare the CAs; see its log`,
  ],
  [
    /ECONNRESET|socket hang up|Socket closed|connection closed|disconnected before secure/i,
    (who) => `${who} closed the connection without a word: compare its TLS settings with these`,
  ],
];

const ACCEPTED: readonly Row[] = [
  [
    /UNABLE_TO_GET_ISSUER_CERT(?!_LOCALLY)/,
    (who) => `${who} showed no certificate, perhaps since it has one of a CA that is unknown here`,
  ],
  [
    /http_request|HTTP_REQUEST|WRONG_VERSION_NUMBER|wrong version number/,
    (who) => `${who} speaks without TLS: turn TLS on there, or off here`,
  ],
  [OTHER_PROTOCOL, (who) => `${who} speaks something else than this port: it is meant for another`],
];

/**
 * Describes a TLS error on an outbound connection to `peer`, whether or not the handshake
 * completed. For a non-TLS error, returns the original message.
 */
export function dialProblem(error: unknown, who: string, shown: ShownCertificate = {}): string {
  return translate(error, { who, shown }, [...DIALLED, ...SHOWN]);
}

/**
 * Describes a TLS error on an inbound connection from `peer`. `error` is an Error or a socket's
 * `authorizationError`.
 */
export function callerProblem(error: unknown, who: string, shown: ShownCertificate = {}): string {
  return translate(error, { who, shown }, [...ACCEPTED, ...SHOWN]);
}

/** Messages returned to a client whose certificate the member rejects. */
const CLIENTS: readonly Row[] = [
  [ENDED, (who, { valid_to: end }) => `the certificate of ${who} ended on ${end}: renew it`],
  [
    NOT_BEGUN,
    (who, { valid_from: begin }) =>
      `the certificate of ${who} begins on ${begin}: compare the clocks`,
  ],
  [
    OTHER_USE,
    (who) =>
      `the certificate of ${who} is not for clients: it must be for clientAuth, with the key usage digitalSignature`,
  ],
  [
    UNKNOWN_CA,
    (who) =>
      `the certificate of ${who} is signed by a CA that this member does not trust; or it is, and an intermediate ` +
      'certificate is missing in the file of the client',
  ],
];

/** Messages for TLS errors that a client gets when it connects to a member. */
const MEMBERS: readonly Row[] = [
  [
    PLAIN,
    (who) => `${who} speaks without TLS: turn it off here, or give that member a certificate`,
  ],
  [
    OTHER_PROTOCOL,
    (who) =>
      `${who} speaks something else than clients do: they connect to another port (8655 unless it was set)`,
  ],
  [NOT_SHOWN, (who) => `${who} wants a certificate of this client`],
  [ENDED, (who) => `the certificate of ${who} has ended: renew it at that member`],
  [NOT_BEGUN, (who) => `the certificate of ${who} is not good yet: compare the clocks`],
  [OTHER_USE, (who) => `the certificate of ${who} is not for servers: it must be for serverAuth`],
  [
    UNKNOWN_CA,
    (who) =>
      `the certificate of ${who} is signed by a CA that is not trusted here: name the file of that CA; where it is ` +
      'named, an intermediate certificate is missing at the member',
  ],
];

/**
 * Describes why a member rejects a client certificate. `error` is the socket's
 * `authorizationError`.
 */
export function clientProblem(error: unknown, shown: ShownCertificate): string {
  return translate(error, { who: 'this client', shown }, CLIENTS);
}

/**
 * Describes why a client cannot connect to the member at `peer`. Returns undefined if the error is
 * not a TLS error.
 */
export function memberProblem(text: string, who: string): string | undefined {
  return MEMBERS.find(([pattern]) => pattern.test(text))?.[1](who, {});
}

/** Classifies a client certificate that a member rejects, by the socket's `authorizationError`. */
export function clientReason(error: unknown): ErrorReason | undefined {
  return ENDED.test(String(error)) ? 'CLIENT_CERTIFICATE_EXPIRED' : undefined;
}

/** Classifies a member certificate that a client rejects, by the text of the handshake error. */
export function memberReason(text: string): ErrorReason | undefined {
  if (ENDED.test(text)) return 'SERVER_CERTIFICATE_EXPIRED';
  if (UNKNOWN_CA.test(text)) return 'UNKNOWN_CA';
  return OTHER_HOST.test(text) ? 'HOSTNAME_MISMATCH' : undefined;
}

interface Other {
  readonly who: string;
  readonly shown: ShownCertificate;
}

function translate(error: unknown, { who, shown }: Other, rows: readonly Row[]): string {
  const { code = '', message = String(error) } = (error ?? {}) as {
    code?: unknown;
    message?: string;
  };
  const seen = `${code} ${message}`;
  const row = rows.find(([pattern]) => pattern.test(seen));
  return row === undefined ? `${who}: ${message}` : row[1](who, shown);
}
