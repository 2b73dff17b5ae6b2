import { Page } from "../../components/layout";

export function SubmitView() {
  return <Page title="Submit a job" />;
}
