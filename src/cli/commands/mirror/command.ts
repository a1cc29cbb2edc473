/**
 * `rollcall mirror`: continuously copies the live instances of another registry into this catalog,
 * for use during a migration.
 */
import { InvalidArgumentError } from 'commander';
import { extractHost, isLoopback, parseEndpoint } from '../../../common/lib/net/address.js';
import { ROOT } from '../../../common/model/path.js';
import { type Command, withClient } from '../../command-helpers.js';
import { UsageError } from '../../errors.js';
import { parseZooKeeperUrl } from '../../import/zookeeper/url.js';
import { isDataFormat, type Output, parseEndpoints, parseName } from '../../option-parsers.js';
import { withBackgroundOutput } from '../../standard-streams.js';
import type { MirrorSource } from './source-interface.js';

const HELP = `
Replicates every join, change and leave. While the source is unreachable, its instances stay registered.
If the identity with which the mirror reads the source changes, it removes nothing until you confirm the new one.

ZooKeeper: copies the registrations of Curator service discovery, Spring Cloud and Dubbo. Specify the parent node of the
services, such as /services or /dubbo.

Consul: copies all services with their health. It uses the variables of Consul's CLI, such as CONSUL_HTTP_TOKEN,
CONSUL_HTTP_SSL, CONSUL_CACERT, CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY. consul:// alone means CONSUL_HTTP_ADDR.

Rollcall: the source's credentials are ROLLCALL_SOURCE_TOKEN, ROLLCALL_SOURCE_CA, ROLLCALL_SOURCE_CERT and
ROLLCALL_SOURCE_KEY. Those of the mirror's own cluster are never sent to a source. Use it only to replace a cluster:
to connect regions, see \`rollcall regions\`.

Kubernetes: copies the pods behind all Services as NAME.NAMESPACE or, if the URL ends in /NAMESPACE, those of one
namespace as NAME. In a pod it authenticates as the pod's service account, which needs the get, list and watch verbs
on endpointslices, and list on services. Outside a pod, run kubectl proxy on the same machine and use its address.

Copies have the tag mirrored-from=TAG and IDs that begin with TAG. A server that registers itself with the same address
and port replaces its copy. Copies are never mirrored again, so two clusters can mirror each other.

A second process with the same source and --as waits, and takes over when the first exits. Copies stay registered
for 2m after the last mirror process exits.`;

/** Creates a source, loading the module for its registry type on demand. */
type SourceFactory = () => Promise<MirrorSource>;

interface MirrorFlags {
  readonly as: string;
  readonly dryRun?: true;
  readonly output: Output;
}

export function addMirror(program: Command): void {
  const command: Command = program
    .child('mirror', 'copy the instances of another registry during a migration')
    .usage('[options] <source>')
    .argument(
      '<source>',
      'zk://HOST:PORT/PATH of a ZooKeeper, consul://HOST:PORT of a Consul, kubernetes://HOST:PORT/NAMESPACE of an API server, or rollcall://HOST:PORT of a cluster',
      parseSource,
    )
    .requiredOption('--as <tag>', 'tag of the copies: mirrored-from=TAG', parseName)
    .option('--dry-run', 'list what will not carry over; change nothing')
    .output()
    .hook('preAction', (_, invoked) => {
      const { output, dryRun } = command.opts<MirrorFlags>();
      if (isDataFormat(output) && !(dryRun && invoked === command))
        throw new UsageError(`-o ${output} applies only to the --dry-run of a source`, 'omit -o');
    })
    .action(async (createSource: SourceFactory, flags: MirrorFlags) => {
      const source = await createSource();
      if (flags.dryRun)
        return (await import('./dry-run.js')).printDryRun(source, flags.as, flags.output);
      const { runMirror } = await import('./run.js');
      await withClient(command, async (client) => {
        // Exit without closing the client. Closing would deregister the mirrored instances, which
        // the next mirror process should take over.
        process.exit(await withBackgroundOutput(() => runMirror(client, source, flags.as)));
      });
    })
    .examples([
      ['zk://10.0.0.1:2181/services --as zk', 'Curator or Spring Cloud'],
      ['zk://10.0.0.1,10.0.0.2/dubbo --as dubbo', 'Dubbo; connects to either ZooKeeper server'],
      ['consul://10.0.0.1:8500 --as consul', 'all services in Consul'],
      ['kubernetes://kubernetes.default.svc:443/shop --as k8s', 'in a pod'],
      ['kubernetes://127.0.0.1:8001/shop --as k8s', 'through kubectl proxy'],
      ['rollcall://10.1.0.1:8655 --as old', 'a cluster that this one replaces'],
    ])
    .addHelpText('after', HELP);
  command
    .child('confirm', 'let a mirror remove copies again after its identity has changed')
    .quickAction(async (client) => {
      const { as: tag, dryRun = false } = command.opts<MirrorFlags>();
      await (await import('./source-identity.js')).confirmIdentity(client, tag, dryRun);
    })
    .examples([['--as consul', "after replacing the mirror's Consul token"]]);
}

function parseSource(text: string): SourceFactory {
  if (text.startsWith('rollcall://')) {
    const endpoints = parseEndpoints(text.slice('rollcall://'.length));
    return async () => new (await import('./cluster-source.js')).ClusterSource(endpoints);
  }
  if (text.startsWith('consul://')) {
    const defaultAddress = process.env.CONSUL_HTTP_ADDR?.replace(/^https?:\/\//, '') ?? '';
    const address = text.slice('consul://'.length) || defaultAddress;
    const endpoint = parseEndpoint(address.replace(/\/$/, ''));
    if (endpoint === undefined)
      throw new InvalidArgumentError(
        'Expected consul://HOST:PORT, or consul:// with HOST:PORT in CONSUL_HTTP_ADDR.',
      );
    return async () => new (await import('./consul-source.js')).ConsulSource(endpoint);
  }
  if (text.startsWith('kubernetes://')) {
    const [hostPort = '', namespace = '', ...extraSegments] = text
      .slice('kubernetes://'.length)
      .split('/');
    const endpoint = parseEndpoint(hostPort);
    if (endpoint === undefined || extraSegments.length > 0)
      throw new InvalidArgumentError('Expected kubernetes://HOST:PORT/NAMESPACE.');
    return async () => {
      const { KubernetesSource } = await import('./kubernetes-source.js');
      const { SERVICE_ACCOUNT_DIR } = await import(
        '../../../common/security/kubernetes-service-account.js'
      );
      // A loopback address means `kubectl proxy`, which authenticates to the API server itself.
      const isProxy = isLoopback(extractHost(endpoint));
      return new KubernetesSource(endpoint, namespace, isProxy ? undefined : SERVICE_ACCOUNT_DIR);
    };
  }
  if (!text.startsWith('zk://'))
    throw new InvalidArgumentError(
      'Expected zk://HOST:PORT/PATH, consul://HOST:PORT, kubernetes://HOST:PORT/NAMESPACE or rollcall://HOST:PORT.',
    );
  const location = parseZooKeeperUrl(text);
  if (location.path === ROOT)
    throw new InvalidArgumentError(
      'Specify the parent node of the services, such as /services or /dubbo.',
    );
  return async () => new (await import('./zookeeper-source.js')).ZooKeeperSource(location);
}
