package interop

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch"
	"github.com/aws/aws-sdk-go-v2/service/cloudwatch/types"
)

// metrics speaks CBOR: Smithy's rpc-v2-cbor.
func metrics() *cloudwatch.Client {
	return cloudwatch.New(cloudwatch.Options{
		BaseEndpoint:     aws.String(os.Getenv("LEVADA_ENDPOINT")),
		Region:           "us-east-1",
		Credentials:      key(),
		RetryMaxAttempts: 1,
	})
}

func TestMetricsAreReadBack(t *testing.T) {
	namespace, metric := name(t), "depth"
	at := time.Now().Truncate(time.Minute).Add(-2 * time.Minute)
	must[*cloudwatch.PutMetricDataOutput](t)(metrics().PutMetricData(ctx, &cloudwatch.PutMetricDataInput{
		Namespace: &namespace,
		MetricData: []types.MetricDatum{{
			MetricName: &metric, Timestamp: &at, Unit: types.StandardUnitCount, Values: []float64{1, 2.5}, Counts: []float64{2, 1},
		}},
	}))
	query := &cloudwatch.GetMetricDataInput{
		StartTime: aws.Time(at.Add(-time.Hour)),
		EndTime:   aws.Time(time.Now()),
		MetricDataQueries: []types.MetricDataQuery{
			{Id: aws.String("m1"), ReturnData: aws.Bool(false), MetricStat: &types.MetricStat{
				Metric: &types.Metric{Namespace: &namespace, MetricName: &metric}, Period: aws.Int32(60), Stat: aws.String("Sum"),
			}},
			{Id: aws.String("e1"), Expression: aws.String("m1 * 2")},
		},
	}
	// What is put is there for everybody within a minute.
	for deadline := time.Now().Add(75 * time.Second); ; time.Sleep(500 * time.Millisecond) {
		results := must[*cloudwatch.GetMetricDataOutput](t)(metrics().GetMetricData(ctx, query)).MetricDataResults
		if len(results) != 1 || *results[0].Id != "e1" {
			t.Fatalf("the results are %v", results)
		}
		if values := results[0].Values; len(values) > 0 {
			if len(values) != 1 || values[0] != 9 || !results[0].Timestamps[0].Equal(at) {
				t.Fatalf("the result is %v at %v", values, results[0].Timestamps)
			}
			return
		}
		if time.Now().After(deadline) {
			t.Fatal("there are no values")
		}
	}
}

func TestAlarms(t *testing.T) {
	alarm := name(t)
	must[*cloudwatch.PutMetricAlarmOutput](t)(metrics().PutMetricAlarm(ctx, &cloudwatch.PutMetricAlarmInput{
		AlarmName: &alarm, Namespace: aws.String("AWS/SQS"), MetricName: aws.String("NumberOfMessagesSent"),
		Statistic: types.StatisticSum, Period: aws.Int32(60), EvaluationPeriods: aws.Int32(1), Threshold: aws.Float64(0.5),
		ComparisonOperator: types.ComparisonOperatorGreaterThanThreshold,
	}))
	found := must[*cloudwatch.DescribeAlarmsOutput](t)(metrics().DescribeAlarms(ctx, &cloudwatch.DescribeAlarmsInput{
		AlarmNames: []string{alarm},
	})).MetricAlarms
	if len(found) != 1 || *found[0].Threshold != 0.5 || found[0].StateValue != types.StateValueInsufficientData {
		t.Fatalf("the alarms are %v", found)
	}
	if since := time.Since(*found[0].StateUpdatedTimestamp); since < 0 || since > time.Minute {
		t.Fatalf("its state is %v old", since)
	}
	must[*cloudwatch.DeleteAlarmsOutput](t)(metrics().DeleteAlarms(ctx, &cloudwatch.DeleteAlarmsInput{AlarmNames: []string{alarm}}))
	_, err := metrics().SetAlarmState(ctx, &cloudwatch.SetAlarmStateInput{
		AlarmName: &alarm, StateValue: types.StateValueOk, StateReason: aws.String("a test"),
	})
	var missing *types.ResourceNotFound
	if !errors.As(err, &missing) {
		t.Fatalf("a state of no alarm: %v", err)
	}
}
