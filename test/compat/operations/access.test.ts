/** Runs the blocks about identities and roles on the cluster of the production guide. */
import { dirname } from 'node:path';
import { expect, type TestContext, test } from 'vitest';
import { UI_RELAY_HEADER } from '../../../src/common/model/ui-headers.js';
import { installFromConda, tryInstall } from '../../support/consul/programs.js';
import { findInlineCommand, findShellBlock } from '../../support/docs/blocks.js';
import {
  configureMembers,
  MEMBERS,
  startProduction,
  WORKSTATION,
  WRITE_SERVER,
} from '../../support/docs/production.js';
import type { Job, Site } from '../../support/docs/site.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const ACCESS = 'docs/operations/access-control.md';
const CERTIFICATES = 'docs/operations/certificates.md';
/** The CLI without the administrator's context. */
const CLI = 'env -u ROLLCALL_CONTEXT rollcall --endpoints $R1:8655 --ca certs/ca.crt';
/** ZooKeeper's digest of `ann:PASSWORD`. */
const DIGEST = 'digest:ann:e+e8jI7Z4IKGnohWxJKkcvW7Kxk=';

async function expectDenied(site: Site, command: string): Promise<void> {
  expect(await site.runFailing(WORKSTATION, command)).toContain('DENIED');
}

async function dropAdministrator(site: Site): Promise<void> {
  const run = (script: string) => site.run(WORKSTATION, script);
  await run(findShellBlock(ACCESS, '> web.token'));
  const asWeb = (script: string) => `(${findShellBlock(ACCESS, 'unset ')}${script})`;
  await run(asWeb('rollcall tree set /config/web 1 --create'));
  await expectDenied(site, asWeb('rollcall backup save web.backup'));
  expect(await run(asWeb(findShellBlock(ACCESS, 'rollcall.curlrc')))).toContain('"web"');
  expect(await run('stat -c %a web.token rollcall.curlrc')).toBe('600\n600\n');
}

async function rotateToken(site: Site): Promise<void> {
  const run = (script: string) => site.run(WORKSTATION, script);
  const page = 'docs/operations/runbook.md';
  const read = (file: string) => `${CLI} --token-file ${file} tree get /config/web`;
  await run(`${findInlineCommand(page, 'rollcall access token create web')} > next.token`);
  await run(`${read('web.token')}; ${read('next.token')}`);
  await run(findInlineCommand(page, 'rollcall access token re'));
  await site.untilOutput(WORKSTATION, `${read('next.token')} 2>&1`, 'UNAUTHENTICATED');
  await run(`(${findShellBlock(ACCESS, '## Create a token for a service')}) > prod.token`);
  await run(read('prod.token'));
}

async function useContext(site: Site): Promise<void> {
  expect(await site.run(WORKSTATION, findShellBlock(ACCESS, 'contexts add'))).toContain(
    'survives 1',
  );
  await expectDenied(site, 'rollcall --context prod backup save web.backup');
  for (const command of findShellBlock('docs/operations/operating.md', 'rollcall ui')
    .trim()
    .split('\n')) {
    const ui = site.start(WORKSTATION, command);
    const url = new URL(/http:\S+/.exec(await ui.untilOutput('http://'))![0]);
    const services = `${url.origin}/api/v1/services`;
    expect(await site.runFailing(WORKSTATION, `curl -fsS ${services}`)).toMatch(/40[13]/);
    const [, key] = /'([\w-]+)'\)/.exec(
      await site.run(WORKSTATION, `curl -fsS -c cookies ${url}`),
    )!;
    const request = `curl -fsS -b cookies -H '${UI_RELAY_HEADER}: ${key}' ${services}`;
    expect(await site.run(WORKSTATION, request)).toContain('"web"');
    await ui.stop();
  }
}

async function grantRoles(site: Site): Promise<void> {
  const run = (script: string) => site.run(WORKSTATION, script);
  await run(findShellBlock(ACCESS, 'digest:ann'));
  expect(await run(`rollcall access explain '${DIGEST}' operate /`)).toMatch(/^yes/);
  const explained = await run(findShellBlock(ACCESS, 'deployer'));
  expect(explained).toMatch(/^no: .*write \/config/m);
  const asCi = `${CLI} --cert certs/ci.crt --key certs/ci.key`;
  await run(`rollcall cert client ci; ${asCi} tree get /config/web`);
  await expectDenied(site, `${asCi} tree set /config/web 2`);
  await run(findShellBlock(ACCESS, 'frontend'));
  await run('rollcall access grant cert:ci frontend --add');
  expect(await run('rollcall access explain cert:ci report web')).toMatch(/^yes/);
}

async function useNamespace(site: Site): Promise<void> {
  const job = site.start(
    WORKSTATION,
    `${WRITE_SERVER}\n${findShellBlock(ACCESS, 'create staging')}echo finished`,
  );
  expect(await job.untilOutput('finished')).toMatch(/^staging\b/m);
  const asCi = `${CLI} --token-file staging.token`;
  await site.run(WORKSTATION, `${asCi} wait web --timeout 2m`);
  const instances = await site.run(WORKSTATION, `${asCi} instances web`);
  expect(instances.match(/10\.0\.0\.\d+(?=:)/g)).toEqual(['10.0.0.100']);
  await job.stop();
}

async function authorizeMetrics(site: Site): Promise<void> {
  const scrape = 'curl -fsS --cacert certs/ca.crt https://$R1:8657/metrics';
  await site.run(WORKSTATION, 'ip address add 10.0.0.9/24 dev eth0');
  expect(await site.runFailing(WORKSTATION, `${scrape} --interface 10.0.0.9`)).toMatch(/40[13]/);
  const [token] = /^rct_\S+/m.exec(
    await site.run(WORKSTATION, findShellBlock(ACCESS, 'create prometheus')),
  )!;
  for (const flag of [`--oauth2-bearer ${token}`, '--interface 10.0.0.9'])
    await site.untilOutput(WORKSTATION, `${scrape} ${flag}`, 'rollcall_failure_tolerance');
}

async function reportDenials(site: Site): Promise<void> {
  await site.run(WORKSTATION, findShellBlock(ACCESS, 'mode report'));
  await site.untilOutput(WORKSTATION, `${CLI} instances web`, 'host1-8000');
  await site.untilOutput('host1', 'journalctl -u rollcall', 'access.would_deny');
  await site.run(WORKSTATION, findInlineCommand(ACCESS, 'rollcall access mode enforce'));
  await site.untilOutput(WORKSTATION, `${CLI} instances web 2>&1`, 'DENIED');
}

/** Starts a Kubernetes API server as `issuer`, and writes a JWT of prod/web to the file `jwt`. */
async function startIssuer(site: Site, issuer: string): Promise<Job> {
  const job = site.start(
    WORKSTATION,
    `cd issuer; rm -rf default.etcd; etcd &
    kube-apiserver --etcd-servers http://127.0.0.1:2379 --secure-port 443 --token-auth-file tokens \
      --tls-cert-file api.crt --tls-private-key-file api.key --authorization-mode RBAC \
      --service-account-issuer ${issuer} --service-account-jwks-uri ${issuer}/openid/v1/jwks \
      --service-account-key-file api.crt --service-account-signing-key-file api.key \
      --advertise-address 10.0.0.100 --service-cluster-ip-range 10.96.0.0/16`,
  );
  await site.untilOutput(WORKSTATION, 'kubectl get --raw /readyz', 'ok');
  await site.run(
    WORKSTATION,
    `kubectl create clusterrolebinding discovery --group system:unauthenticated \
      --clusterrole system:service-account-issuer-discovery
    kubectl create namespace prod
    kubectl -n prod create serviceaccount web
    kubectl -n prod create token web --audience rollcall > jwt`,
  );
  return job;
}

/** The API server supports OpenID Connect discovery, so it is the issuer of both examples. */
async function trustIssuers(site: Site, path: string): Promise<void> {
  await site.run(
    WORKSTATION,
    `export PATH=${path}:$PATH
    rollcall cert init --dir issuer
    rollcall cert member api --host login.example.com --host oidc.example.com --dir issuer
    echo admin,admin,1,system:masters > issuer/tokens
    kubectl config set-cluster test --server https://localhost --certificate-authority issuer/ca.crt
    kubectl config set-credentials test --token admin
    kubectl config set-context test --cluster test --user test
    kubectl config use-context test`,
  );
  for (const host of MEMBERS) {
    await site.run(WORKSTATION, `scp issuer/ca.crt root@${host}:/etc/issuer.crt`);
    await site.run(host, 'echo 10.0.0.100 login.example.com oidc.example.com >> /etc/hosts');
  }
  await configureMembers(site, 'NODE_EXTRA_CA_CERTS=/etc/issuer.crt');
  const lookUp = `${CLI} --token-file jwt instances web`;
  for (const block of [findShellBlock(ACCESS, 'jwt:corp'), findShellBlock(ACCESS, 'jwt:k8s')]) {
    const issuer = await startIssuer(site, /https:\S+/.exec(block)![0]);
    expect(await site.runFailing(WORKSTATION, lookUp)).toContain('UNAUTHENTICATED');
    await site.run(WORKSTATION, block);
    await site.untilOutput(WORKSTATION, lookUp, 'host1-8000');
    await issuer.stop();
  }
}

async function restrictNode(site: Site): Promise<void> {
  await site.run(WORKSTATION, findInlineCommand(CERTIFICATES, 'rollcall access grant'));
  await site.run(
    WORKSTATION,
    `(${findShellBlock(CERTIFICATES, 'tree acl')}rollcall tree get /config/web)`,
  );
  const withToken = `${CLI} --token-file prod.token tree get /config/web`;
  await expectDenied(site, withToken);
}

/** Returns the value for PATH. */
async function installKubernetes(context: TestContext): Promise<string> {
  const dir = temporaryDirectory();
  const programs = await tryInstall('micromamba', async () => [
    ...(await installFromConda(dir, 'etcd', '3.4.16')),
    ...(await installFromConda(dir, 'kubernetes-server', '1.34.3', 'kube-apiserver')),
    ...(await installFromConda(dir, 'kubernetes-client', '1.34.3', 'kubectl')),
  ]);
  skipIfMissing(context, typeof programs === 'string' ? programs : undefined);
  return [...programs].map((program) => dirname(program)).join(':');
}

test('each identity of the access control page gets the documented permissions', async (context) => {
  const path = await installKubernetes(context);
  const site = await startProduction(context, { tools: ['openssl'] });
  await dropAdministrator(site);
  await rotateToken(site);
  await useContext(site);
  await grantRoles(site);
  await useNamespace(site);
  await authorizeMetrics(site);
  await reportDenials(site);
  await restrictNode(site);
  expect(await site.run('host1', findShellBlock(ACCESS, 'owner.token access list'))).toContain(
    'cert:admin',
  );
  await trustIssuers(site, path);
}, 900_000);
