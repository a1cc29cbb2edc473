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
type Row = readonly [pattern: RegExp, format: Sentence];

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
const PURPOSE = 'must allow serverAuth and clientAuth, with the key usage digitalSignature';

/** Messages for errors in the peer's certificate, for both inbound and outbound connections. */
const SHOWN: readonly Row[] = [
  [
    ENDED,
    (who, { valid_to: end }) =>
      `the certificate of ${who} expired${end === undefined ? '' : ` on ${end}`}: renew it on that peer`,
  ],
  [
    NOT_BEGUN,
    (who, { valid_from: begin }) =>
      `the certificate of ${who} is not valid ${begin === undefined ? 'yet' : `until ${begin}`}: check the clocks of both machines`,
  ],
  [OTHER_USE, (who) => `the certificate of ${who} has the wrong key usage: it ${PURPOSE}`],
  [
    OTHER_HOST,
    (who, { subjectaltname: names }) =>
      `the certificate of ${who} is not valid for that host name${names === undefined ? '' : `, only for ${names}`}: ` + 'create a certificate that includes the name',
  ],
  [
    UNKNOWN_CA,
    (who) =>
      `the certificate of ${who} is signed by an unknown CA: add that CA to the trusted CA file; ` + "if it is already listed, the peer's chain lacks an intermediate certificate",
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
      `${who} does not use TLS: enable TLS there or disable it here, and check that this is the peer port ` + '(8656 by default)',
  ],
  [
    NOT_SHOWN,
    (who) => `${who} requires a client certificate from a CA that it trusts, and none was presented: see its log`,
  ],
  [
    /alert certificate expired/i,
    (who) => `${who} reports that the local certificate has expired: renew it on this machine`,
  ],
  [
    /alert (unknown ca|bad certificate|unsupported certificate)/i,
    (who) => `${who} does not trust the local certificate: compare the CA files and see its log`,
  ],
  [
    /ECONNRESET|socket hang up|Socket closed|connection closed|disconnected before secure/i,
    (who) => `${who} closed the connection without a reason: compare its TLS settings with the local ones`,
  ],
];

const ACCEPTED: readonly Row[] = [
  [
    /UNABLE_TO_GET_ISSUER_CERT(?!_LOCALLY)/,
    (who) => `${who} presented no certificate, possibly because its certificate is from an unknown CA`,
  ],
  [
    /http_request|HTTP_REQUEST|WRONG_VERSION_NUMBER|wrong version number/,
    (who) => `${who} does not use TLS: enable TLS there, or disable it here`,
  ],
  [OTHER_PROTOCOL, (who) => `${who} uses a protocol that this port does not serve: it connected to the wrong port`],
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
  [ENDED, (who, { valid_to: end }) => `the certificate of ${who} expired on ${end}: renew it`],
  [
    NOT_BEGUN,
    (who, { valid_from: begin }) =>
      `the certificate of ${who} is not valid until ${begin}: check the clocks of both machines`,
  ],
  [
    OTHER_USE,
    (who) =>
      `the certificate of ${who} is not a client certificate: it must allow clientAuth, with the key usage digitalSignature`,
  ],
  [
    UNKNOWN_CA,
    (who) =>
      `the certificate of ${who} is signed by a CA that this member does not trust, ` + "or the client's certificate file lacks an intermediate certificate",
  ],
];

/** Messages for TLS errors that a client gets when it connects to a member. */
const MEMBERS: readonly Row[] = [
  [
    PLAIN,
    (who) => `${who} does not use TLS: disable TLS in this client, or give that member a certificate`,
  ],
  [
    OTHER_PROTOCOL,
    (who) =>
      `${who} does not serve the client protocol: connect to the client port (8655 by default)`,
  ],
  [NOT_SHOWN, (who) => `${who} requires a client certificate`],
  [ENDED, (who) => `the certificate of ${who} has expired: renew it on that member`],
  [NOT_BEGUN, (who) => `the certificate of ${who} is not valid yet: check the clocks of both machines`],
  [OTHER_USE, (who) => `the certificate of ${who} is not a server certificate: it must allow serverAuth`],
  [
    UNKNOWN_CA,
    (who) =>
      `the certificate of ${who} is signed by an untrusted CA: specify that CA's file; ` + "if you already did, the member's chain lacks an intermediate certificate",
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
