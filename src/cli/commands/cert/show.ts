/**
 * `rollcall cert show`: prints a certificate's identity, subject alternative names, expiry and
 * validation errors.
 */
import {
  certificatesIn,
  datesProblem,
  purposeProblem,
  readText,
  subjectOf,
} from '../../../security/tls/credentials.js';
import { clientsOf, identitiesOf } from '../../../security/tls/uri-identity.js';
import { printable, printLine } from '../../output.js';

export async function showCertificate(path: string): Promise<void> {
  const [shown] = certificatesIn(await readText(path), path);
  const identities = identitiesOf(shown.subjectAltName);
  const members = identities.map(({ cluster, member }) => `${member} of cluster ${cluster}`);
  const clients = clientsOf(shown.subjectAltName).map(
    ({ cluster, client }) => `${client} of cluster ${cluster}`,
  );
  const isOfMember = !shown.ca && clients.length === 0;
  const problems = [
    datesProblem(shown, Date.now()),
    isOfMember ? purposeProblem(shown) : undefined,
    isOfMember && identities.length === 0 ? 'it contains no member or client identity' : undefined,
  ].filter((problem) => problem !== undefined);
  const rows = [
    ['subject', subjectOf(shown)],
    ['member', shown.ca ? 'none: it is a CA' : members.join(', ') || 'none'],
    ['client', clients.join(', ') || 'none'],
    ['names', shown.subjectAltName ?? 'none'],
    ['expires', shown.validTo],
    ['problems', problems.join('; ') || 'none'],
  ];
  for (const [name, value] of rows) printLine(`${name!.padEnd(9)} ${printable(value!)}`);
}
