/**
 * Lists the access rules that no authenticated client set. Any client can set rules until they are
 * enforced, and those rules stay valid afterwards. The audit log supplies the authors, and a rule
 * whose entry it has dropped is listed too.
 */
import type { AccessRuleView, AuditView, Client } from '../../client/index.js';
import { findIssuerName, parseActorIdentity } from '../../common/model/access.js';
import { DEFAULT_NAMESPACE, findTokenNamespace } from '../../common/model/namespace.js';
import { note, printable } from '../output.js';

interface NamespaceAccess {
  readonly namespace: string;
  readonly rules: readonly AccessRuleView[];
  readonly entries: readonly AuditView[];
}

interface RuleAuthor {
  readonly actor: string;
  readonly isAuthenticated: boolean;
}

/** Matches the identities that no access rule can create. */
const INDEPENDENT_IDENTITY = /^(?:cert|x509|member):/;

export async function warnOfUnauthenticatedRules(
  client: Client,
  openNamespace: (namespace: string) => Promise<Client>,
): Promise<void> {
  const namespaces = [await readAccess(client, DEFAULT_NAMESPACE)];
  for (const { name } of await client.admin.namespaces()) {
    if (name === DEFAULT_NAMESPACE) continue;
    await using namespaceClient = await openNamespace(name);
    namespaces.push(await readAccess(namespaceClient, name));
  }
  const authors = findAuthors(namespaces);
  const lines = namespaces.flatMap(({ namespace, rules }) =>
    rules.flatMap((rule) => {
      const author = authors.get(toRuleKey(namespace, `${rule.kind} ${rule.name}`));
      if (rule.kind === 'mode' || author?.isAuthenticated) return [];
      return `  ${describeRule(namespace, rule)}, set by ${author?.actor || 'an unknown client'}`;
    }),
  );
  if (lines.length === 0) return;
  note('these rules stay valid, but were set without authentication, or through such a rule:');
  for (const line of lines) note(printable(line));
  note('remove those that you do not recognize: see `rollcall access --help`');
}

async function readAccess({ admin }: Client, namespace: string): Promise<NamespaceAccess> {
  const rules = await admin.access.rules();
  const entries: AuditView[] = [];
  for await (const entry of admin.audit()) if (entry.action === 'access') entries.push(entry);
  return { namespace, rules, entries };
}

/** Returns the author of the last change of each rule. */
function findAuthors(namespaces: readonly NamespaceAccess[]): ReadonlyMap<string, RuleAuthor> {
  const changes = namespaces
    .flatMap(({ namespace, entries }) => entries.map((entry) => ({ ...entry, namespace })))
    .sort((a, b) => a.revision - b.revision);
  const authors = new Map<string, RuleAuthor>();
  for (const { namespace, subject, actor } of changes) {
    const identity = parseActorIdentity(actor);
    const source = findSourceRule(identity);
    // An actor without " as " is only a name that the client declared.
    const isAuthenticated =
      identity !== actor &&
      (source === undefined
        ? INDEPENDENT_IDENTITY.test(identity)
        : authors.get(source)?.isAuthenticated === true);
    authors.set(toRuleKey(namespace, subject), { actor, isAuthenticated });
  }
  return authors;
}

/** Returns the key of the token or the issuer that authenticates an identity, if one does. */
function findSourceRule(identity: string): string | undefined {
  const issuer = findIssuerName(identity);
  if (issuer !== undefined) return toRuleKey(DEFAULT_NAMESPACE, `issuer ${issuer}`);
  const [, token] = /^token:(?:[^/]*\/)?(.*)$/.exec(identity) ?? [];
  if (token === undefined) return undefined;
  return toRuleKey(findTokenNamespace([identity]) ?? DEFAULT_NAMESPACE, `token ${token}`);
}

const toRuleKey = (namespace: string, subject: string): string => `${namespace}/${subject}`;

function describeRule(namespace: string, rule: AccessRuleView): string {
  const { kind, name, roles, grants, issuer } = rule;
  const subject = kind === 'holder' ? `grant to ${name}` : `${kind} ${name}`;
  const scope = namespace === DEFAULT_NAMESPACE ? '' : ` in ${namespace}`;
  return `${subject}${scope} (${issuer || [...roles, ...grants].join(', ')})`;
}
