/**
 * Translates TLS trust errors into actionable messages. OpenSSL, Node.js and gRPC word the same
 * failures differently, and each side of a connection sees different errors.
 */
import type { ErrorReason } from '../../model/errors.js';

/**
 * Certificate fields as returned by `getPeerCertificate()` of a TLS socket. Empty if the peer
 * presented no certificate.
 */
export interface PeerCertificateInfo {
  readonly valid_from?: string;
  readonly valid_to?: string;
  readonly subjectaltname?: string;
}

/** Formats an error message. `peer` names the other side, for example "r2:8656". */
type MessageFormatter = (peer: string, certificate: PeerCertificateInfo) => string;
type ErrorRule = readonly [pattern: RegExp, format: MessageFormatter];

/** Patterns for certificate errors, covering the wording of each TLS library. */
const EXPIRED = /CERT_HAS_EXPIRED|certificate has expired|validity check failed/i;
const NOT_YET_VALID = /CERT_NOT_YET_VALID|not yet valid/i;
const WRONG_KEY_USAGE =
  /INVALID_PURPOSE|unsuitable certificate purpose|unsupported certificate purpose/i;
const HOSTNAME_MISMATCH =
  /ERR_TLS_CERT_ALTNAME_INVALID|Hostname Verification|does not match SSL server name/i;
const UNKNOWN_CA =
  /UNABLE_TO_VERIFY_LEAF_SIGNATURE|unable to verify the first certificate|SELF_SIGNED_CERT|self-signed certificate|UNABLE_TO_GET_ISSUER_CERT_LOCALLY|unable to get local issuer/i;
/** Errors that a TLS client gets when the other side responds in plaintext. */
const PLAINTEXT_PEER =
  /WRONG_VERSION_NUMBER|wrong version number|does not look like a TLS handshake|NotSslRecord/i;
/** ALPN mismatch: a gRPC client connected to an HTTP port, or vice versa. */
const ALPN_MISMATCH = /no.application.protocol/i;
const CERTIFICATE_REQUIRED = /certificate.required|alert handshake failure|Endpoint read failed/i;
/** The alerts with which a peer rejects the local certificate. */
const NOT_TRUSTED =
  /alert (unknown ca|bad certificate|unsupported certificate|certificate unknown)/i;
const HANDSHAKE_TIMEOUT = /TLS handshake timeout/;

/** Lists every required key usage, because OpenSSL does not report which one is missing. */
const KEY_USAGE_HINT = 'must allow serverAuth and clientAuth, with the key usage digitalSignature';

/** Messages for errors in the peer's certificate, for both inbound and outbound connections. */
const PEER_CERTIFICATE_RULES: readonly ErrorRule[] = [
  [
    EXPIRED,
    (peer, { valid_to: validTo }) =>
      `the certificate of ${peer} expired${validTo === undefined ? '' : ` on ${validTo}`}: renew it on that peer`,
  ],
  [
    NOT_YET_VALID,
    (peer, { valid_from: validFrom }) =>
      `the certificate of ${peer} is not valid ${validFrom === undefined ? 'yet' : `until ${validFrom}`}: check the clocks of both machines`,
  ],
  [
    WRONG_KEY_USAGE,
    (peer) => `the certificate of ${peer} has the wrong key usage: it ${KEY_USAGE_HINT}`,
  ],
  [
    HOSTNAME_MISMATCH,
    (peer, { subjectaltname: names }) =>
      `the certificate of ${peer} is not valid for that host name${names === undefined ? '' : `, only for ${names}`}: ` +
      'create a certificate that includes the name',
  ],
  [
    UNKNOWN_CA,
    (peer) =>
      `the certificate of ${peer} is signed by an unknown CA: add that CA to the trusted CA file; ` +
      "if it is already listed, the peer's chain lacks an intermediate certificate",
  ],
];

/**
 * Messages for errors that only the dialing side sees. They take precedence over the peer
 * certificate rules.
 */
const OUTBOUND_RULES: readonly ErrorRule[] = [
  [
    PLAINTEXT_PEER,
    (peer) =>
      `${peer} does not use TLS: enable TLS there or disable it here, and check that this is the peer port ` +
      '(8656 by default)',
  ],
  [
    CERTIFICATE_REQUIRED,
    (peer) =>
      `${peer} requires a client certificate from a CA that it trusts, and none was presented: see its log`,
  ],
  [
    /alert certificate expired/i,
    (peer) => `${peer} reports that the local certificate has expired: renew it on this machine`,
  ],
  [
    NOT_TRUSTED,
    (peer) => `${peer} does not trust the local certificate: compare the CA files and see its log`,
  ],
  [
    /ECONNRESET|socket hang up|Socket closed|connection closed|disconnected before secure/i,
    (peer) =>
      `${peer} closed the connection without a reason: compare its TLS settings with the local ones`,
  ],
];

const INBOUND_RULES: readonly ErrorRule[] = [
  [HANDSHAKE_TIMEOUT, (peer) => `${peer} did not complete the TLS handshake in time`],
  [
    NOT_TRUSTED,
    (peer) =>
      `${peer} does not trust the certificate of this member: give it the CA certificate, and use a host name that the certificate lists`,
  ],
  [
    /UNABLE_TO_GET_ISSUER_CERT(?!_LOCALLY)/,
    (peer) =>
      `${peer} presented no certificate, possibly because its certificate is from an unknown CA`,
  ],
  [
    /http_request|HTTP_REQUEST|WRONG_VERSION_NUMBER|wrong version number/,
    (peer) => `${peer} does not use TLS: enable TLS there, or disable it here`,
  ],
  [
    ALPN_MISMATCH,
    (peer) =>
      `${peer} uses a protocol that this port does not serve: it connected to the wrong port`,
  ],
];

/**
 * Describes a TLS error on an outbound connection to `peer`, whether or not the handshake
 * completed. For a non-TLS error, returns the original message.
 */
export function describeOutboundTlsError(
  error: unknown,
  peer: string,
  certificate: PeerCertificateInfo = {},
): string {
  return translateTlsError(error, { peer, certificate }, [
    ...OUTBOUND_RULES,
    ...PEER_CERTIFICATE_RULES,
  ]);
}

/**
 * Describes a TLS error on an inbound connection from `peer`. `error` is an Error or a socket's
 * `authorizationError`.
 */
export function describeInboundTlsError(
  error: unknown,
  peer: string,
  certificate: PeerCertificateInfo = {},
): string {
  return translateTlsError(error, { peer, certificate }, [
    ...INBOUND_RULES,
    ...PEER_CERTIFICATE_RULES,
  ]);
}

/** Messages returned to a client whose certificate the member rejects. */
const CLIENT_CERTIFICATE_RULES: readonly ErrorRule[] = [
  [
    EXPIRED,
    (peer, { valid_to: validTo }) => `the certificate of ${peer} expired on ${validTo}: renew it`,
  ],
  [
    NOT_YET_VALID,
    (peer, { valid_from: validFrom }) =>
      `the certificate of ${peer} is not valid until ${validFrom}: check the clocks of both machines`,
  ],
  [
    WRONG_KEY_USAGE,
    (peer) =>
      `the certificate of ${peer} is not a client certificate: it must allow clientAuth, with the key usage digitalSignature`,
  ],
  [
    UNKNOWN_CA,
    (peer) =>
      `the certificate of ${peer} is signed by a CA that this member does not trust, ` +
      "or the client's certificate file lacks an intermediate certificate",
  ],
];

/** Messages for TLS errors that a client gets when it connects to a member. */
const MEMBER_CERTIFICATE_RULES: readonly ErrorRule[] = [
  [
    PLAINTEXT_PEER,
    (peer) =>
      `${peer} does not use TLS: disable TLS in this client, or give that member a certificate`,
  ],
  [
    ALPN_MISMATCH,
    (peer) =>
      `${peer} does not serve the client protocol: connect to the client port (8655 by default)`,
  ],
  [CERTIFICATE_REQUIRED, (peer) => `${peer} requires a client certificate`],
  [EXPIRED, (peer) => `the certificate of ${peer} has expired: renew it on that member`],
  [
    NOT_YET_VALID,
    (peer) => `the certificate of ${peer} is not valid yet: check the clocks of both machines`,
  ],
  [
    WRONG_KEY_USAGE,
    (peer) => `the certificate of ${peer} is not a server certificate: it must allow serverAuth`,
  ],
  [
    UNKNOWN_CA,
    (peer) =>
      `the certificate of ${peer} is signed by an untrusted CA: specify that CA's file; ` +
      "if you already did, the member's chain lacks an intermediate certificate",
  ],
];

/**
 * Describes why a member rejects a client certificate. `error` is the socket's
 * `authorizationError`.
 */
export function describeClientCertificateError(
  error: unknown,
  certificate: PeerCertificateInfo,
): string {
  return translateTlsError(error, { peer: 'this client', certificate }, CLIENT_CERTIFICATE_RULES);
}

/**
 * Describes why a client cannot connect to the member at `peer`. Returns undefined if the error is
 * not a TLS error.
 */
export function describeMemberTlsError(text: string, peer: string): string | undefined {
  return MEMBER_CERTIFICATE_RULES.find(([pattern]) => pattern.test(text))?.[1](peer, {});
}

/** Classifies a client certificate that a member rejects, by the socket's `authorizationError`. */
export function classifyClientCertificateError(error: unknown): ErrorReason | undefined {
  return EXPIRED.test(String(error)) ? 'CLIENT_CERTIFICATE_EXPIRED' : undefined;
}

/** Classifies a member certificate that a client rejects, by the text of the handshake error. */
export function classifyMemberCertificateError(text: string): ErrorReason | undefined {
  if (EXPIRED.test(text)) return 'SERVER_CERTIFICATE_EXPIRED';
  if (UNKNOWN_CA.test(text)) return 'UNKNOWN_CA';
  return HOSTNAME_MISMATCH.test(text) ? 'HOSTNAME_MISMATCH' : undefined;
}

/**
 * Returns whether a handshake error is expected from a browser. A browser without the CA aborts some
 * handshakes even after its user has accepted the certificate, and lets others time out.
 */
export function isExpectedOfBrowser({ message }: Error): boolean {
  return NOT_TRUSTED.test(message) || HANDSHAKE_TIMEOUT.test(message);
}

/** Captures the reason in an OpenSSL error, between its codes and its source location. */
const OPENSSL_REASON = /:SSL routines:[^:]*:([^:]+)/;

interface PeerInfo {
  readonly peer: string;
  readonly certificate: PeerCertificateInfo;
}

function translateTlsError(
  error: unknown,
  { peer, certificate }: PeerInfo,
  rules: readonly ErrorRule[],
): string {
  const { code = '', message = String(error) } = (error ?? {}) as {
    code?: unknown;
    message?: string;
  };
  const errorText = `${code} ${message}`;
  const rule = rules.find(([pattern]) => pattern.test(errorText));
  if (rule !== undefined) return rule[1](peer, certificate);
  const reason = OPENSSL_REASON.exec(message)?.[1];
  return reason ? `the TLS handshake with ${peer} failed: ${reason}` : `${peer}: ${message}`;
}
