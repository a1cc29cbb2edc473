import { expect, test, vi } from 'vitest';
import type { ServiceState } from '../../../../src/common/catalog/catalog-reader.js';
import { UNSET_SETTINGS } from '../../../../src/common/catalog/service-view.js';
import { getResource, getResponse } from '../../../../src/protocols/xds/encodings.js';
import { xdsCodec } from '../../../../src/protocols/xds/schema.js';
import { instance } from '../../../support/builders/instance.js';

test('streams share one response for each zone with instances, and one for all other zones', () => {
  const type = 'ClusterLoadAssignment';
  const state = {
    instances: [instance({ zone: 'a' })],
    settings: UNSET_SETTINGS,
    revision: 1,
    lastChangeRevision: 1,
    clusterEpoch: 'c.1',
    since: () => undefined,
  };
  const respond = (zone: string, version = 'c.1:1') =>
    getResponse(
      type,
      [getResource({ type, name: 'web' }, { ...state }, { zone, kind: 'grpc' })],
      version,
    );
  expect(new Set(['a', 'x', 'a', 'y', ''].map((zone) => respond(zone))).size).toBe(2);
  expect(respond('a', 'c.1:2')).not.toEqual(respond('a'));
});

test('each Envoy gets its own CA file, and a cluster without TLS instances trusts no certificate', () => {
  const getValidation = (protocol: string, ...files: (string | undefined)[]) => {
    const instances = ['FD00:0::1', '::ffff:10.0.0.1', 'a.example'].map((address) =>
      instance({ address, protocol }),
    );
    const state = { instances, settings: UNSET_SETTINGS } as unknown as ServiceState;
    return files.map((instanceCaFile) => {
      const { bytes } = getResource({ type: 'Cluster', name: 'web' }, state, {
        zone: '',
        kind: 'envoy',
        instanceCaFile,
      });
      const { transportSocket } = xdsCodec('Cluster').decode(bytes).transportSocketMatches[0]!;
      return xdsCodec('UpstreamTlsContext').decode(transportSocket!.typedConfig!.value)
        .commonTlsContext!.validationContext;
    });
  };
  const matchTypedSubjectAltNames = ['10.0.0.1', 'fd00::1'].map((exact) => ({
    matcher: { exact },
  }));
  expect(getValidation('https', '/a.pem', undefined)).toMatchObject([
    { trustedCa: { filename: '/a.pem' }, matchTypedSubjectAltNames },
    { trustedCa: { filename: '/etc/ssl/certs/ca-certificates.crt' }, matchTypedSubjectAltNames },
  ]);
  expect(getValidation('http', '/a.pem')).toMatchObject([
    { verifyCertificateHash: ['0'.repeat(64)] },
  ]);
});

test('ports that no instance has do not each cost a pass over the instances', () => {
  const getAddress = vi.fn(() => '10.0.0.1');
  const web = Object.defineProperty(instance({ id: 'a' }), 'address', { get: getAddress });
  const state = { instances: [web], settings: UNSET_SETTINGS } as unknown as ServiceState;
  for (const name of ['web~p1', 'web~p2'])
    getResource({ type: 'ClusterLoadAssignment', name }, state, { zone: '', kind: 'grpc' });
  expect(getAddress).not.toHaveBeenCalled();
});

test("Envoy gets an instance's weight on its endpoint, while gRPC gets 1 for the same state", () => {
  const instances = [instance({ address: '10.0.0.1', weight: 300 })];
  const state = { instances, settings: UNSET_SETTINGS } as unknown as ServiceState;
  const weights = (['grpc', 'envoy'] as const).map((kind) => {
    const type = 'ClusterLoadAssignment';
    const { bytes } = getResource({ type, name: 'web' }, state, { zone: '', kind });
    return xdsCodec(type).decode(bytes).endpoints[0]!.lbEndpoints[0]!.loadBalancingWeight!.value;
  });
  expect(weights).toEqual([1, 300]);
});
