/** Loaded into every child: one whose parent is gone ends, and the wait for that keeps no child alive. */
process.once('disconnect', () => process.exit(1));
process.channel?.unref();
