/** Everything that a manager provides to its methods. Each group declares the part that it needs. */
import type { TargetContext } from '../controllers/backup-targets/methods.ts';
import type { FrameworkContext } from '../controllers/frameworks/access.ts';
import type { EventContext } from '../records/events/list.ts';
import type { HistoryContext } from '../records/history/methods.ts';
import type { SampleContext } from '../records/samples/methods.ts';

export type MethodContext = EventContext & TargetContext & FrameworkContext & HistoryContext & SampleContext;
