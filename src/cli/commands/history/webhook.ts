/** The `webhook` commands. */
import { SwarmdError } from '../../../base/errors.ts';
import {
  alertKinds,
  type WebhookFormat,
  webhookFormats,
  type WebhookView,
} from '../../../model/history/webhook.ts';
import { type Run, type SwarmdCommand } from '../../command.ts';
import { FlagReader } from '../../flags/values.ts';
import {
  columnsOf,
  type ListOptions,
  printError,
  printLine,
  printList,
  type Row,
} from '../../output/format.ts';
import { humanDuration, naturalCompare } from '../../../presentation/format.ts';
import { runForEach, runWithApi } from '../../connection/run.ts';

const columns = columnsOf('Name', 'Origin', 'Alerts', 'Stacks', 'Pending', 'Dropped', 'LastAttempt');

/** Teams accepts any body, so `webhook test` would not reveal the mistake. */
const FORMATS_BY_URL: readonly (readonly [RegExp, WebhookFormat])[] = [
  [/^https:\/\/[^/]*\.(?:logic\.azure|api\.powerplatform)\.com[:/]/, 'teams'],
  [/^https:\/\/discord(?:app)?\.com\/(?!.*\/slack)/, 'discord'],
  [/^https:\/\/(?:[^/]*@)?ntfy\.sh\//, 'ntfy'],
  [/^https:\/\/hc-ping\.com\/|\/api\/push\/\w+/, 'heartbeat'],
];

export function registerWebhook(program: SwarmdCommand, run: Run): void {
  const webhook = program.sub('webhook', 'post alerts to a URL');
  registerCreate(webhook, run);
  registerList(webhook, run);
  registerTest(webhook, run);
  registerRemove(webhook, run);
}

function registerCreate(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('create', 'create a webhook, and print its signing secret')
    .argument('<name>', 'name')
    .argument('<url>', 'where to post; - reads it from standard input')
    .value('--format <receiver>', `the format of ${webhookFormats.join(', ')} (default: swarmd's own)`)
    .list('--alert <kind>', `send only this kind: ${alertKinds.join(', ')}`)
    .list('--stack <pattern>', 'send the alerts of services only for these stacks; * matches any text')
    .flag('-q, --quiet', 'print only the secret');
  runWithApi(command, run, async (api, cli, [name = '', given = '']) => {
    const flags = new FlagReader(command.opts());
    const url = given === '-' ? new TextDecoder().decode(await cli.readStdin()).trim() : given;
    const params = { name, url, alerts: flags.list('alert'), stacks: flags.list('stack') };
    const format = flags.oneOf('format', webhookFormats);
    const { secret, origin } = await api.call('webhook.create', { ...params, ...(format && { format }) });
    if (format === 'heartbeat') return printLine(cli, name);
    printLine(cli, secret);
    const needed = FORMATS_BY_URL.find(([pattern]) => pattern.test(url))?.[1];
    if (format === undefined && needed !== undefined)
      printError(
        cli,
        `warning: ${origin} may not show swarmd's own format; create the webhook again with --format ${needed}`,
      );
    if (flags.bool('quiet') !== true)
      printError(
        cli,
        `This secret signs the messages, and is not shown again. To try it: swarmd webhook test ${name}`,
      );
  });
}

function registerList(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('ls', 'list webhooks with their last delivery or error')
    .alias('list')
    .value('--format <format>', 'table, json, or a template such as "{{.Name}}"')
    .flag('-q, --quiet', 'names only');
  runWithApi(command, run, async (api, cli) => {
    const webhooks = await api.call('webhook.list', {});
    const rows = webhooks
      .toSorted((a, b) => naturalCompare(a.id, b.id))
      .map((webhook) => webhookRow(webhook, cli.clock.nowMs()));
    printList(cli, rows, columns, command.opts<ListOptions>(), 'Name');
  });
}

function registerTest(parent: SwarmdCommand, run: Run): void {
  const command = parent.sub('test', 'send a test message from the leader, once').argument('<name>', 'name');
  runWithApi(command, run, async (api, cli, [name = '']) => {
    const { error } = await api.call('webhook.test', { name });
    if (error !== '')
      throw new SwarmdError('FAILED_PRECONDITION', `the test of webhook ${name} failed: ${error}`);
    printLine(cli, 'delivered');
  });
}

function registerRemove(parent: SwarmdCommand, run: Run): void {
  const command = parent
    .sub('rm', 'remove webhooks and their undelivered messages')
    .alias('remove')
    .argument('<name...>', 'names');
  runForEach(command, run, async (api, cli, name) => {
    await api.call('webhook.remove', { name });
    printLine(cli, name);
  });
}

function webhookRow(
  { id, origin, format, alerts, stacks, pending, dropped, lastAttempt }: WebhookView,
  nowMs: number,
): Row {
  return {
    Name: id,
    Origin: origin,
    Format: format ?? '',
    Alerts: alerts.length === alertKinds.length ? 'all' : alerts.join(','),
    Stacks: stacks?.join(',') ?? 'all',
    Pending: String(pending),
    Dropped: String(dropped),
    LastAttempt:
      lastAttempt === undefined
        ? 'never'
        : `${humanDuration(nowMs - lastAttempt.at)} ago: ${lastAttempt.error || 'delivered'}`,
  };
}
