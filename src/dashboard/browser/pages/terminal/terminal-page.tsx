/** A terminal in a task. Nothing runs until a person asks for it, and the address never names a command. */
import type { Terminal } from '@xterm/xterm';
import type { JSX } from 'preact';
import { useEffect, useMemo, useRef, useState } from 'preact/hooks';
import { toSwarmdError } from '../../../../base/errors.ts';
import { splitShellWords } from '../../../../stacks/compose/service/shell-words.ts';
import { podContainers } from '../../../../model/pod.ts';
import type { TaskView } from '../../../../model/status/conditions.ts';
import { live, useQuery } from '../../api/query.ts';
import { useStore } from '../../api/store.ts';
import { href } from '../../app/location.ts';
import { Command } from '../../ui/command.tsx';
import { Page } from '../../ui/layout.tsx';
import { Failure, Loaded, Notice } from '../../ui/states.tsx';
import { Badge } from '../../ui/status.tsx';
import { taskName } from '../tasks/task-rows.ts';
import { type Exec, type Outcome, runSession, TERM } from './session.ts';

/** Leaves the modes that a program may have ended in, such as the alternate screen and mouse reports. */
const RESET_MODES = '\u001b[?1047l\u001b[?1000l\u001b[!p\r\n';

type State = Outcome | { readonly kind: 'new' | 'open' };

export function TerminalPage({ id }: { readonly id: string }): JSX.Element {
  const { services, nodes } = useStore(live);
  const [serviceId, setServiceId] = useState('');
  const query = useQuery('task.inspect', { ref: id }, [services.get(serviceId)?.revision]);
  const task = query.data;
  useEffect(() => setServiceId(task?.serviceId ?? ''), [task?.serviceId]);
  if (task === undefined)
    return (
      <Page title="Terminal">
        <Loaded query={query}>{() => null}</Loaded>
      </Page>
    );
  const node = nodes.get(task.nodeId)?.name;
  const name = taskName(task, { nodes, services });
  return (
    <Page
      title={`Terminal in ${name}`}
      crumbs={[
        [task.serviceAnnotations.name, href(['service', task.serviceId])],
        [name, href(['task', task.id])],
      ]}
      status={node !== undefined && <Badge>on {node}</Badge>}
    >
      <Console task={task} />
    </Page>
  );
}

function Console({ task }: { readonly task: TaskView }): JSX.Element {
  const host = useRef<HTMLDivElement>(null);
  const terminal = useRef<Terminal | null>(null);
  const session = useRef(new AbortController());
  const page = useMemo(() => new AbortController(), []);
  const [line, setLine] = useState('sh');
  const [container, setContainer] = useState('');
  const [state, setState] = useState<State>({ kind: 'new' });
  useEffect(() => () => page.abort(), []);
  const words = splitShellWords(line);
  const command = words.ok ? words.value : [];
  const containers = podContainers(task.spec).map(({ name }) => name);
  const isOpen = state.kind === 'open';
  const isRunning = task.status.state === 'running';
  const mayStart = command.length > 0 && (isRunning || container !== '');

  const start = async (exec: Exec): Promise<Outcome> => {
    session.current = new AbortController();
    const signal = AbortSignal.any([page.signal, session.current.signal]);
    const { openEmulator } = await import('./emulator.ts');
    if (host.current === null || signal.aborted) return { kind: 'closed' };
    terminal.current?.write(RESET_MODES);
    terminal.current ??= openEmulator(host.current, page.signal);
    terminal.current.focus();
    return await runSession(exec, terminal.current, signal);
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    if (isOpen) session.current.abort();
    if (isOpen || !mayStart) return;
    setState({ kind: 'open' });
    void start({ taskId: task.id, command, container }).then(setState, (cause: unknown) =>
      setState({ kind: 'failed', error: toSwarmdError(cause) }),
    );
  };
  return (
    <>
      {!isRunning && !isOpen && (
        <Notice severity="troubled" title={`This task is not running: it is ${task.status.state}`}>
          <a href={href(['service', task.serviceId])}>Choose another task of its service</a>
        </Notice>
      )}
      {state.kind === 'failed' && <Failure error={state.error} />}
      {state.kind === 'missing' && (
        <Notice severity="troubled" title={`This container has no program ${state.program}`}>
          Minimal images have no shell. Enter a program that the image has, or add a sidecar with tools.
        </Notice>
      )}
      <section class="card terminal-card" aria-label="Terminal">
        <form class="terminal-tools row" onSubmit={submit}>
          <label class="row">
            Command
            <input
              class="mono"
              value={line}
              disabled={isOpen}
              aria-invalid={!words.ok}
              autocomplete="off"
              autocapitalize="off"
              spellcheck={false}
              onInput={({ currentTarget }) => setLine(currentTarget.value)}
            />
          </label>
          {containers.length > 0 && (
            <select
              aria-label="Container"
              value={container}
              disabled={isOpen}
              onChange={({ currentTarget }) => setContainer(currentTarget.value)}
            >
              <option value="">Main container</option>
              {containers.map((name) => (
                <option key={name}>{name}</option>
              ))}
            </select>
          )}
          <button type="submit" class={isOpen ? 'button' : 'button primary'} disabled={!isOpen && !mayStart}>
            {isOpen ? 'Disconnect' : state.kind === 'new' ? 'Connect' : 'Connect again'}
          </button>
          <span role="status">{words.ok ? <StateBadge state={state} /> : words.reason}</span>
          <span class="spacer" />
          {isOpen && (
            <span class="soft small terminal-hint">
              <kbd>Shift</kbd> <kbd>Tab</kbd> leaves the terminal
            </span>
          )}
        </form>
        <div class="terminal-screen">
          <div ref={host} class="terminal-host" />
          {state.kind === 'new' && (
            <p>Connect to run the command in this task. The audit log records that you did.</p>
          )}
        </div>
      </section>
      <Command
        args={[
          'exec',
          '-it',
          '-e',
          TERM,
          ...(container === '' ? [] : ['--container', container]),
          task.id,
          ...command,
        ]}
      />
    </>
  );
}

function StateBadge({ state }: { readonly state: State }): JSX.Element | null {
  if (state.kind === 'new') return null;
  if (state.kind === 'open') return <Badge severity="fine">Connected</Badge>;
  if (state.kind !== 'exited') return <Badge>Disconnected</Badge>;
  return <Badge severity={state.code === 0 ? 'notice' : 'troubled'}>Exited with code {state.code}</Badge>;
}
