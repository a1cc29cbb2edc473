/** Sample data for the web UI's graphs. In a degraded scene, a deploy makes calls fail. */
import type { EventRow, ServiceGraphs, ServiceRow } from '../../../src/common/model/ui-views.js';

const MINUTE = 60_000;

export function makeTrend(seed: number, isFailing: boolean): NonNullable<ServiceRow['trend']> {
  const requests = Array.from({ length: 30 }, (_, i) =>
    Math.round(30_000 + 9_000 * Math.sin(i / 4 + seed) + 2_000 * Math.sin(i * 2)),
  );
  return { requests, failures: requests.map((_, i) => (isFailing && i > 22 ? 9_000 : 0)) };
}

export function makeGraphs(scene: { time: number; isDegraded: boolean }): ServiceGraphs {
  const start = scene.time - (scene.time % MINUTE) - 59 * MINUTE;
  const points = Array.from({ length: 60 }, (_, i) => {
    const isFailing = scene.isDegraded && i >= 46;
    const instances = scene.isDegraded && i >= 52 ? 9 : 12;
    return {
      time: start + i * MINUTE,
      ...(i < 59 && { perSecond: 600 + 80 * Math.sin(i / 7) + 15 * Math.sin(i * 2) }),
      failedShare: isFailing ? 0.08 + 0.01 * Math.sin(i) : 0.0002,
      medianMs: 4 + Math.sin(i) / 2,
      p99Ms: (isFailing ? 120 : 38) + 4 * Math.sin(i * 3),
      instances,
      up: instances,
      fewestUp: i === 30 ? 10 : instances,
    };
  });
  const marker = (minute: number, kind: string, text: string): EventRow => {
    const time = start + minute * MINUTE;
    return { id: kind, time, kind, text, actor: '', reason: '', route: '' };
  };
  const markers = [
    marker(30.2, 'deploy', 'version 7.1.0: 2 instances joined'),
    { ...marker(20.5, 'drain', 'web/host2-8080'), actor: 'token:ann', reason: 'new disk' },
  ];
  if (!scene.isDegraded) return { points, markers };
  return {
    points,
    markers: [
      marker(52.4, 'lost', '3 instances'),
      marker(46, 'failing', 'calls began to fail'),
      marker(45.8, 'rollout', 'version=7.1.0 receives 25 % of the traffic; then 100 %'),
      ...markers,
    ],
    gap: { members: ['r3'], until: start + 12 * MINUTE },
  };
}
