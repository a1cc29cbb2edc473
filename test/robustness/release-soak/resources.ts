/** Samples the memory, file descriptors and disk use of the members and agents. */
import { median } from '../../support/fault-injection/drill.js';
import { type Deployment, HOSTS } from './deployment.js';

export type Sample = Readonly<Record<string, number>>;

const UNITS = { member: 'rollcall', agent: 'rollcall-agent' };
/** The growth from one third of a run to the next that is noise: a factor, plus MiB or descriptors. */
const NOISE = { factor: 1.1, absolute: 8 };

export async function sampleResources({ site }: Deployment): Promise<Sample> {
  const sample: Record<string, number> = {};
  for (const host of HOSTS)
    for (const [name, unit] of Object.entries(UNITS)) {
      const script = `cd /proc/$(systemctl show --value -p MainPID ${unit})
        grep VmRSS status; ls fd | wc -l; du -sk /var/lib/${unit}/ | cut -f1`;
      const [memory, descriptors, disk] = (await site.run(host, script)).match(/\d+/g)!.map(Number);
      sample[`${host} ${name} memory MiB`] = Math.round(memory! / 1024);
      sample[`${host} ${name} descriptors`] = descriptors!;
      sample[`${host} ${name} disk MiB`] = Math.round(disk! / 1024);
    }
  return sample;
}

/** Describes each curve whose median is higher in the last third of the run than in the second. */
export function findGrowth(samples: readonly Sample[]): string[] {
  const third = Math.floor(samples.length / 3);
  return Object.keys(samples[0]!).flatMap((name) => {
    const values = samples.map((sample) => sample[name]!);
    const [before, after] = [median(values.slice(third, -third)), median(values.slice(-third))];
    return after > before * NOISE.factor + NOISE.absolute
      ? `${name}: ${before}, then ${after}`
      : [];
  });
}
