import { Page } from "../../components/layout";

export function ScheduleView() {
  return <Page title="Schedule" />;
}
