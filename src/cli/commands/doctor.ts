/** `doctor`: checks this host and the cluster, and shows how to repair what is wrong. */
import { type Run, type SwarmdCommand } from '../command.ts';
import { withConnectionFlags } from '../connection/host.ts';

const DETAILS = `
Works before init and on every node. On a manager it also has the nodes check their hosts and probe
one another. The exit code is 1 if there is a fault, and 0 if there are only warnings.
`;

export function registerDoctor(program: SwarmdCommand, run: Run): void {
  const command = program
    .sub('doctor', 'check this host and the cluster, and show how to repair what is wrong')
    .argument('[node...]', 'examine only these nodes and the leader')
    .oneOf('--format <format>', 'output format', ['text', 'json'])
    .addHelpText('after', DETAILS);
  withConnectionFlags(command).run(run, async (nodes, self) => {
    const { runDoctor } = await import('../doctor-run.ts');
    return await runDoctor(run.cli, self, nodes);
  });
}
