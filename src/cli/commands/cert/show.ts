/**
 * `rollcall cert show`: prints a certificate's identity, subject alternative names, expiry and
 * validation errors.
 */
import {
  formatSubject,
  parseCertificates,
  readSmallFile,
  validateKeyUsage,
  validateValidityPeriod,
} from '../../../common/security/tls/credentials.js';
import {
  parseClientIdentities,
  parseMemberIdentities,
} from '../../../common/security/tls/uri-identity.js';
import type { Output } from '../../option-parsers.js';
import { printResult } from '../../output.js';

export async function showCertificate(path: string, output: Output): Promise<void> {
  const [certificate] = parseCertificates(await readSmallFile(path), path);
  const identities = parseMemberIdentities(certificate.subjectAltName);
  const members = identities.map(({ cluster, member }) => `${member} of cluster ${cluster}`);
  const clientIdentities = parseClientIdentities(certificate.subjectAltName);
  const clients = clientIdentities.map(({ cluster, client }) => `${client} of cluster ${cluster}`);
  const isMemberCertificate = !certificate.ca && clients.length === 0;
  const problems = [
    validateValidityPeriod(certificate, Date.now()),
    isMemberCertificate ? validateKeyUsage(certificate) : undefined,
    isMemberCertificate && identities.length === 0
      ? 'it contains no member or client identity'
      : undefined,
  ].filter((issue) => issue !== undefined);
  const rows = [
    ['subject', formatSubject(certificate)],
    ['member', certificate.ca ? 'none: it is a CA' : members.join(', ') || 'none'],
    ['client', clients.join(', ') || 'none'],
    ['names', certificate.subjectAltName ?? 'none'],
    ['expires', certificate.validTo],
    ['problems', problems.join('; ') || 'none'],
  ];
  const summary = {
    subject: formatSubject(certificate),
    isCa: certificate.ca,
    members: identities,
    clients: clientIdentities,
    names: certificate.subjectAltName?.split(', ') ?? [],
    expiryTime: new Date(certificate.validTo).toISOString(),
    problems,
  };
  const lines = rows.map(([name, value]) => `${name!.padEnd(9)} ${value}`);
  await printResult(summary, output, lines);
}
