/**
 * Runs in a Job before each install, upgrade and rollback. It refuses to delete the pod of a member,
 * and creates the Secrets that are missing. Templates can do neither: Helm's certificates cannot
 * have a URI name, and `lookup` finds nothing in tools that only render.
 */
import { execFileSync } from 'node:child_process';
import { randomBytes, X509Certificate } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { isIP } from 'node:net';

const { name, namespace, replicas, hosts, tls, admin } = JSON.parse(process.env.RELEASE);
const accountToken = readFileSync('/var/run/secrets/kubernetes.io/serviceaccount/token', 'utf8');

const rollcall = (...args) => execFileSync('rollcall', args, { encoding: 'utf8', stdio: 'pipe' });

/** Reads a resource, or creates one from `body`. Returns undefined if a read finds none. */
async function request(path, body) {
  const response = await fetch(
    `https://kubernetes.default.svc/api/v1/namespaces/${namespace}/${path}`,
    {
      method: body ? 'POST' : 'GET',
      headers: { authorization: `Bearer ${accountToken}`, 'content-type': 'application/json' },
      body: JSON.stringify(body),
    },
  );
  if (response.status === 404 && !body) return undefined;
  if (!response.ok) throw new Error(`the request for ${path} failed: ${await response.text()}`);
  return response.json();
}

/** Writes the keys of a Secret to files. Returns false if the Secret does not exist. */
async function loadSecret(secretName, keys) {
  const secret = await request(`secrets/${secretName}`);
  if (secret === undefined) return false;
  for (const key of keys) {
    if (!secret.data?.[key]) throw new Error(`the Secret ${secretName} has no ${key}: add it`);
    writeFileSync(key, secret.data[key], 'base64');
  }
  return true;
}

async function createSecret(secretName, files) {
  const data = Object.fromEntries(
    Object.entries(files).map(([key, file]) => [key, readFileSync(file, 'base64')]),
  );
  // It has no instance label, by which Argo CD would consider it part of the release and prune it.
  await request('secrets', { metadata: { name: secretName }, data });
  console.log(`created the Secret ${secretName}`);
}

/** Throws if a member runs. It would load the new CA, which none of its clients trusts. */
async function ensureNoCaInUse() {
  const pods = await Promise.all([0, 1, 2].map((ordinal) => request(`pods/${name}-${ordinal}`)));
  if (pods.some((pod) => pod?.status.phase === 'Running'))
    throw new Error(
      `the Secrets ${tls.name} and ${name}-ca are missing, and clients would not trust a new CA: restore one of them, or set tls.existingSecret`,
    );
}

function ensureCertificateHosts() {
  const certificate = new X509Certificate(readFileSync('tls.crt'));
  const covers = (host) => (isIP(host) ? certificate.checkIP(host) : certificate.checkHost(host));
  const missing = hosts.filter((host) => !covers(host));
  if (missing.length > 0)
    throw new Error(
      `the certificate does not cover ${missing.join(', ')}: delete the Secret ${tls.name}, and upgrade again`,
    );
}

async function createCertificate() {
  if (!(await loadSecret(`${name}-ca`, ['ca.crt', 'ca.key']))) {
    await ensureNoCaInUse();
    rollcall('cert', 'init', '--dir=.', '--days=7300');
    await createSecret(`${name}-ca`, { 'ca.crt': 'ca.crt', 'ca.key': 'ca.key' });
  }
  const hostFlags = hosts.map((host) => `--host=${host}`);
  rollcall('cert', 'member', '--any', '--dir=.', '--days=3650', ...hostFlags);
  await createSecret(tls.name, { 'ca.crt': 'ca.crt', 'tls.crt': 'any.crt', 'tls.key': 'any.key' });
}

/** Returns the ordinals of the members that have a volume, whether or not they have a pod. */
async function listOrdinals() {
  const { items } = await request('persistentvolumeclaims');
  const pattern = new RegExp(`^data-${name}-(\\d+)$`);
  return items.flatMap(({ metadata }) => pattern.exec(metadata.name)?.[1] ?? []).map(Number);
}

function ensureRemoved(pods) {
  const hint = 'raise voters or learners, or first remove them with `rollcall members remove`';
  const flags = ['--ca=ca.crt', '--token-file=token'];
  let members;
  try {
    members = JSON.parse(rollcall('members', '--output=json', ...flags));
  } catch (error) {
    throw new Error(
      `${pods.join(', ')} have volumes and may be members: ${hint} and delete their claims\n${error.message}`,
    );
  }
  const remaining = pods.filter((pod) => members.some((member) => member.name === pod));
  if (remaining.length > 0) throw new Error(`${remaining.join(', ')} are still members: ${hint}`);
}

async function prepare() {
  const hasCertificate = await loadSecret(tls.name, ['ca.crt', 'tls.crt', 'tls.key']);
  const hasToken = await loadSecret(admin.name, ['token']);
  const surplus = (await listOrdinals()).filter((ordinal) => ordinal >= replicas);
  if (surplus.length > 0) ensureRemoved(surplus.map((ordinal) => `${name}-${ordinal}`));
  if (tls.isGenerated && hasCertificate) ensureCertificateHosts();
  if (tls.isGenerated && !hasCertificate) await createCertificate();
  if (admin.isGenerated && !hasToken) {
    writeFileSync('token', `rct_admin.${randomBytes(32).toString('base64url')}`);
    await createSecret(admin.name, { token: 'token' });
  }
}

await prepare().catch((error) => {
  console.error(error.message, error.cause ?? '');
  process.exitCode = 1;
});
