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
} from '../../../security/tls/credentials.js';
import {
  parseClientIdentities,
  parseMemberIdentities,
} from '../../../security/tls/uri-identity.js';
import { printable, printLine } from '../../output.js';

export async function showCertificate(path: string): Promise<void> {
  const [certificate] = parseCertificates(await readSmallFile(path), path);
  const identities = parseMemberIdentities(certificate.subjectAltName);
  const members = identities.map(({ cluster, member }) => `${member} of cluster ${cluster}`);
  const clients = parseClientIdentities(certificate.subjectAltName).map(
    ({ cluster, client }) => `${client} of cluster ${cluster}`,
  );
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
  for (const [name, value] of rows) printLine(`${name!.padEnd(9)} ${printable(value!)}`);
}
