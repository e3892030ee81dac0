/** Builds the command tree. */
import { SwarmdCommand, type Run } from './command.ts';
import {
  registerDaemon,
  registerInfo,
  registerInit,
  registerJoin,
  registerJoinToken,
  registerLeave,
} from './commands/cluster.ts';
import { registerAudit } from './commands/access/audit.ts';
import { registerToken } from './commands/access/token.ts';
import { registerSignIn } from './commands/access/oidc.ts';
import { registerApiCertificate } from './commands/api-certificate.ts';
import { registerKubeconfig } from './commands/access/kubeconfig.ts';
import { registerCompletion } from './commands/completion.ts';
import { registerContext } from './commands/context.ts';
import { registerCopy } from './commands/copy.ts';
import { registerDashboard } from './commands/dashboard.ts';
import { registerDoctor } from './commands/doctor.ts';
import { registerServiceExplain, registerTask, registerWhatIf } from './commands/service/explain.ts';
import { registerFramework } from './commands/framework.ts';
import { registerGrant } from './commands/access/grant.ts';
import { registerEvents } from './commands/history/events.ts';
import { registerTimeline } from './commands/history/timeline.ts';
import { registerDiff } from './commands/history/diff.ts';
import { registerImage } from './commands/image/image.ts';
import { registerImport } from './commands/import/import.ts';
import { registerInstall } from './commands/install.ts';
import { registerAttach, registerExec, registerPortForward } from './commands/exec.ts';
import { registerNetwork } from './commands/network.ts';
import { registerNode } from './commands/node/node.ts';
import { registerPackage } from './commands/package/package.ts';
import { registerCompose } from './commands/project/compose.ts';
import { registerDown } from './commands/project/down.ts';
import { registerUp } from './commands/project/up.ts';
import { registerQuota } from './commands/access/quota.ts';
import { registerQuickstart } from './commands/quickstart.ts';
import { registerRoute } from './commands/route.ts';
import { registerVolume } from './commands/volume/index.ts';
import { registerFileObjects } from './commands/secret-config.ts';
import { registerServiceCreate } from './commands/service/create.ts';
import { registerServiceLogs } from './commands/service/logs.ts';
import { registerServiceRun } from './commands/service/run.ts';
import {
  registerServicePromote,
  registerServiceRollback,
  registerServiceScale,
  registerServiceUpdate,
} from './commands/service/update.ts';
import {
  registerServiceInspect,
  registerServiceList,
  registerServicePs,
  registerServiceRemove,
} from './commands/service/list.ts';
import { registerLog, registerSnapshot } from './commands/snapshot.ts';
import { registerStack } from './commands/stack/stack.ts';
import { registerStats } from './commands/stats.ts';
import { registerSwarm } from './commands/swarm.ts';
import { registerBackupTarget } from './commands/backup-target.ts';
import { registerWebhook } from './commands/history/webhook.ts';
import { formatHelp } from './help/format.ts';
import { withConnectionFlags } from './connection/host.ts';
import { styled } from './output/format.ts';

/** The command tree for one run. */
export function createProgram(run: Run): SwarmdCommand {
  const { terminal } = run.cli;
  const program = new SwarmdCommand('swarmd')
    .description(
      'Runs services on a cluster of machines: scheduling, rolling updates, DNS and load balancing in one program.',
    )
    .version(`swarmd ${run.cli.version}`, '-v, --version', 'print the version')
    .enablePositionalOptions()
    .configureOutput({
      // Written as bytes, so that color sequences are not escaped.
      writeOut: (text) => terminal.stdout.write(Buffer.from(text)),
      // A command group without a subcommand prints its help, which belongs on standard output.
      writeErr: (text) => terminal.stdout.write(Buffer.from(text)),
      // Errors are printed once, by main.
      outputError: () => {},
      getOutHelpWidth: () => (terminal.isTty ? terminal.columns : 110),
      getErrHelpWidth: () => (terminal.isTty ? terminal.columns : 110),
      getOutHasColors: () => terminal.color,
      getErrHasColors: () => terminal.color,
    })
    .configureHelp({ formatHelp, styleTitle: (title) => styled(run.cli, 'bold', title) })
    .helpCommand('help [command...]', 'show help for a command')
    .throwUsageErrors();
  withConnectionFlags(program);
  registerQuickstart(program, run);
  registerInstall(program, run);
  registerInit(program, run);
  registerJoin(program, run);
  registerDaemon(program, run);
  registerLeave(program, run);
  registerInfo(program, run);
  registerDoctor(program, run);
  registerContext(program, run);
  registerSignIn(program, run);
  registerJoinToken(program, run);
  registerToken(program, run);
  registerApiCertificate(program, run);
  registerKubeconfig(program, run);
  registerSwarm(program, run);
  registerNode(program, run);
  registerUp(program, run);
  registerDown(program, run);
  registerCompose(program, run);
  registerService(program, run);
  registerTask(program, run);
  registerVolume(program, run);
  registerRoute(program, run);
  registerStack(program, run);
  registerImport(program, run);
  registerPackage(program, run);
  registerFramework(program, run);
  registerImage(program, run);
  registerNetwork(program, run);
  registerFileObjects(program, run, 'secret');
  registerFileObjects(program, run, 'config');
  registerExec(program, run);
  registerAttach(program, run);
  registerCopy(program, run);
  registerStats(program, run);
  registerPortForward(program, run);
  registerGrant(program, run);
  registerQuota(program, run);
  registerAudit(program, run);
  registerWebhook(program, run);
  registerBackupTarget(program, run);
  registerEvents(program, run);
  registerTimeline(program, run);
  registerDiff(program, run);
  registerWhatIf(program, run);
  registerDashboard(program, run);
  registerSnapshot(program, run);
  registerLog(program, run);
  registerCompletion(program, run);
  return program;
}

function registerService(program: SwarmdCommand, run: Run): void {
  const service = program.sub('service', 'manage services');
  registerServiceCreate(service, run);
  registerServiceList(service, run);
  registerServicePs(service, run);
  registerServiceInspect(service, run);
  registerServiceScale(service, run);
  registerServiceUpdate(service, run);
  registerServicePromote(service, run);
  registerServiceRollback(service, run);
  registerServiceRun(service, run);
  registerServiceLogs(service, run);
  registerServiceExplain(service, run);
  registerServiceRemove(service, run);
}
