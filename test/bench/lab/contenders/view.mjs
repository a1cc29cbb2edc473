/** A view of the lab's service, and what it has to say for itself: its states, and whom it shut off. */
import { connect } from '../../../../dist/client/index.js';

export async function openView({ endpoints, cacheDir, balancing, living }, terms) {
  const { balancer, told } = terms;
  const roll = connect(endpoints, { cacheDir });
  const discovery = roll.discover('lab', { balancer, balancing });
  let state;
  discovery.subscribe((set) => {
    if (set.state !== state) told.note(`state ${set.state}`);
    state = set.state;
  });
  discovery.watchHealth(({ type, id, reason }) => told.note(`${type} ${id ?? ''}: ${reason}`));
  await discovery.ready({ min: living });
  return discovery;
}
